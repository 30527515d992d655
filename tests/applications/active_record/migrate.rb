# Runs a migration that must not run twice. It prints "paused" while it holds the migration lock, and continues after a line
# on standard input. The argument is the migration's version.

require 'active_record'

class ConvertPricesToCents < ActiveRecord::Migration[6.1]
  def up
    puts 'paused'
    $stdout.flush
    $stdin.readline
    execute 'UPDATE prices SET amount = amount * 100'
  end
end

host, port = ENV.fetch('DB_ADDRESS').split(':')
ActiveRecord::Base.establish_connection(
  adapter: 'mysql2', host: host, port: Integer(port), database: ENV.fetch('DB_NAME'),
  username: ENV.fetch('DB_USER'), password: ENV.fetch('DB_PASSWORD')
)
ActiveRecord::Migration.verbose = false
migration = ConvertPricesToCents.new('ConvertPricesToCents', Integer(ARGV.fetch(0)))
ActiveRecord::Migrator.new(:up, [migration], ActiveRecord::SchemaMigration).migrate
