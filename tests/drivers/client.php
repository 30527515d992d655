<?php
// Runs the commands of README.md with PDO or mysqli. The argument is `pdo` or `mysqli`.

declare(strict_types=1);

const PROBE = 'SELECT ?, @@collation_connection, body FROM app.documents';
const CIPHER = "SHOW STATUS LIKE 'Ssl_cipher'";
const DEBIT = 'INSERT INTO debits (client) VALUES (?)';
const CREDIT = 'INSERT INTO credits (client, memo) VALUES (?, ?)';

final class PdoClient
{
    private PDO $db;

    private static function open(string $dsn): PDO
    {
        $options = getenv('DB_CA') ? [PDO::MYSQL_ATTR_SSL_CA => getenv('DB_CA')] : [];
        return new PDO($dsn, getenv('DB_USER'), getenv('DB_PASSWORD'), $options);
    }

    public function probe(string $host, string $port): string
    {
        $db = self::open("mysql:host=$host;port=$port");
        // PDO quotes the value itself. For the first statement it relies on the status flags of the greeting.
        $select = $db->prepare(PROBE);
        $select->execute([getenv('DB_TEXT')]);
        [$text, $collation, $body] = $select->fetch(PDO::FETCH_NUM);
        $tls = $db->query(CIPHER)->fetchColumn(1) ? 'tls' : 'plain';
        return "$text;$tls;{$db->getAttribute(PDO::ATTR_SERVER_VERSION)};$collation;$body";
    }

    public function connect(string $host, string $port): void
    {
        $this->db = self::open("mysql:host=$host;port=$port;dbname=app");
    }

    public function debit(): void
    {
        $this->db->beginTransaction();
        $this->db->prepare(DEBIT)->execute([getenv('DB_USER')]);
    }

    public function credit(): void
    {
        $this->db->prepare(CREDIT)->execute([getenv('DB_USER'), getenv('DB_TEXT')]);
        $this->db->commit();
    }

    public function rollback(): void
    {
        $this->db->rollBack();
    }
}

final class MysqliClient
{
    private mysqli $db;
    // Prepared once, so that long data left over from a failed execution would show in the next one.
    private mysqli_stmt $credit;

    private static function open(string $host, string $port, ?string $schema): mysqli
    {
        $db = mysqli_init();
        if (getenv('DB_CA')) {
            $db->ssl_set(null, null, getenv('DB_CA'), null, null);
        }
        $db->real_connect($host, getenv('DB_USER'), getenv('DB_PASSWORD'), $schema, (int) $port);
        return $db;
    }

    public function probe(string $host, string $port): string
    {
        $db = self::open($host, $port, null);
        $quoted = "'" . $db->real_escape_string(getenv('DB_TEXT')) . "'";
        [$text, $collation, $body] = $db->query(str_replace('?', $quoted, PROBE))->fetch_row();
        $tls = $db->query(CIPHER)->fetch_column(1) ? 'tls' : 'plain';
        return "$text;$tls;$db->server_info;{$db->character_set_name()};$collation;$body";
    }

    public function connect(string $host, string $port): void
    {
        $this->db = self::open($host, $port, 'app');
        $this->credit = $this->db->prepare(CREDIT);
    }

    public function debit(): void
    {
        $this->db->begin_transaction();
        $this->db->prepare(DEBIT)->execute([getenv('DB_USER')]);
    }

    public function credit(): void
    {
        [$user, $memo] = [getenv('DB_USER'), null];
        $this->credit->bind_param('sb', $user, $memo);
        foreach (str_split(getenv('DB_TEXT'), 8) as $part) {
            $this->credit->send_long_data(1, $part);
        }
        $this->credit->execute();
        $this->db->commit();
    }

    public function rollback(): void
    {
        $this->db->rollback();
    }
}

ini_set('display_errors', 'stderr');
$client = match ($argv[1]) {
    'pdo' => new PdoClient(),
    'mysqli' => new MysqliClient(),
};
while (($line = fgets(STDIN)) !== false) {
    $words = explode(' ', trim($line));
    $command = array_shift($words);
    try {
        echo 'ok ' . $client->$command(...$words) . "\n";
    } catch (PDOException | mysqli_sql_exception $error) {
        echo "error {$error->getCode()} " . strtr($error->getMessage(), "\n", ' ') . "\n";
    }
}
