// Runs the commands of README.md with mysql2.

const { readFileSync } = require('node:fs');
const { env, stdin, stdout } = require('node:process');
const { createInterface } = require('node:readline');
const { setTimeout } = require('node:timers/promises');
const mysql = require('mysql2/promise');

let db;
let allowPublicKeyRetrieval;

const ssl = env.DB_CA && { ca: readFileSync(env.DB_CA) };
const open = (host, port, database) =>
  mysql.createConnection({ host, port, database, ssl, allowPublicKeyRetrieval, user: env.DB_USER, password: env.DB_PASSWORD });

const commands = {
  'allow-key'(value) {
    allowPublicKeyRetrieval = value === 'true' || undefined;
  },

  async probe(host, port) {
    const probed = await open(host, port);
    const select = 'SELECT ? AS text, @@collation_connection AS collation, body FROM app.documents';
    const [[row]] = await probed.execute(select, [env.DB_TEXT]);
    const [[cipher]] = await probed.query("SHOW STATUS LIKE 'Ssl_cipher'");
    await probed.end();
    // On MariaDB the driver parses a JSON column only if the server offers extended metadata.
    return [row.text, cipher.Value ? 'tls' : 'plain', row.collation, JSON.stringify(row.body)].join(';');
  },

  async connect(host, port) {
    db?.destroy();
    db = await open(host, port, 'app');
    // The next command reports a connection that was closed while idle.
    db.on('error', () => {});
  },

  async debit() {
    await db.beginTransaction();
    await db.execute('INSERT INTO debits (client) VALUES (?)', [env.DB_USER]);
  },

  async credit() {
    await db.query('INSERT INTO credits (client, memo) VALUES (?, ?)', [env.DB_USER, env.DB_TEXT]);
    await db.commit();
  },

  async rollback() {
    await db.rollback();
  },

  async cancel() {
    const other = await open(db.config.host, db.config.port);
    const errorCode = db.query('SELECT id FROM documents WHERE SLEEP(600 + id) = 0').then(
      () => Promise.reject(new Error('the query was not interrupted')),
      (error) => String(error.errno),
    );
    // A KILL that arrives before the query has no effect.
    while (!(await Promise.race([errorCode, setTimeout(200)]))) {
      await other.query(`KILL QUERY ${db.threadId}`);
    }
    await other.end();
    return errorCode;
  },
};

async function serve() {
  for await (const line of createInterface({ input: stdin })) {
    const [command, ...words] = line.split(' ');
    try {
      stdout.write(`ok ${(await commands[command](...words)) ?? ''}\n`);
    } catch (error) {
      stdout.write(`error ${error.errno} ${error.message.replaceAll('\n', ' ')}\n`);
    }
  }
  db?.destroy();
}

serve();
