import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.FutureTask;

/** Runs the commands of README.md with MariaDB Connector/J. The arguments are URL options. */
final class ConnectorJ {
    private static final String USER = System.getenv("DB_USER");
    private static final String TEXT = System.getenv("DB_TEXT");
    private static final String CA = System.getenv("DB_CA");

    private final String options;
    private boolean allowsKey;
    private Connection connection;

    private ConnectorJ(String options) {
        this.options = options;
    }

    public static void main(String[] arguments) {
        ConnectorJ client = new ConnectorJ(String.join("&", arguments));
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            try {
                System.out.println("ok " + client.run(input.nextLine().split(" ")));
            } catch (Exception error) {
                System.out.println("error " + error.toString().replace('\n', ' '));
            }
        }
    }

    private String run(String[] words) throws Exception {
        switch (words[0]) {
            case "probe" -> {
                return probe(words[1], words[2]);
            }
            case "allow-key" -> allowsKey = Boolean.parseBoolean(words[1]);
            case "connect" -> {
                if (connection != null) {
                    connection.close();
                }
                connection = open(words[1], words[2], "app");
                connection.setAutoCommit(false);
            }
            case "debit" -> insert("INSERT INTO debits (client) VALUES (?)", USER);
            case "credit" -> {
                // With server-side statements the driver hides a failed PREPARE and sends the statement as text.
                insert("INSERT INTO credits (client, memo) VALUES (?, ?)", USER, TEXT);
                connection.commit();
            }
            case "rollback" -> connection.rollback();
            case "cancel" -> {
                return cancel();
            }
            case "timeout" -> {
                try (Statement statement = connection.createStatement()) {
                    statement.setQueryTimeout(1);
                    return errorOfLongQuery(statement);
                }
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }

    private Connection open(String host, String port, String schema) throws SQLException {
        Properties properties = new Properties();
        properties.setProperty("user", USER);
        properties.setProperty("password", System.getenv("DB_PASSWORD"));
        if (allowsKey) {
            properties.setProperty("allowPublicKeyRetrieval", "true");
        }
        if (CA != null) {
            properties.setProperty("useSsl", "true");
            properties.setProperty("serverSslCert", CA);
        }
        return DriverManager.getConnection("jdbc:mariadb://%s:%s/%s?%s".formatted(host, port, schema, options), properties);
    }

    private String probe(String host, String port) throws SQLException {
        try (Connection probed = open(host, port, "")) {
            PreparedStatement select = probed.prepareStatement("SELECT ?, @@collation_connection, body FROM app.documents");
            select.setString(1, TEXT);
            ResultSet row = select.executeQuery();
            row.next();
            ResultSet cipher = probed.createStatement().executeQuery("SHOW STATUS LIKE 'Ssl_cipher'");
            cipher.next();
            return String.join(";", row.getString(1), cipher.getString(2).isEmpty() ? "plain" : "tls",
                    probed.getMetaData().getDatabaseProductVersion(), row.getString(2),
                    row.getMetaData().getColumnTypeName(3), row.getString(3));
        }
    }

    private void insert(String sql, String... values) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) {
                statement.setString(i + 1, values[i]);
            }
            statement.executeUpdate();
        }
    }

    private String cancel() throws Exception {
        // Closing the statement would wait for the query, and so hide a failed cancel.
        Statement statement = connection.createStatement();
        FutureTask<String> query = new FutureTask<>(() -> errorOfLongQuery(statement));
        Thread thread = new Thread(query);
        thread.start();
        // A cancel that arrives before the query has no effect.
        for (thread.join(200); thread.isAlive(); thread.join(200)) {
            statement.cancel();
        }
        return query.get();
    }

    private static String errorOfLongQuery(Statement statement) {
        try {
            statement.executeQuery("SELECT id FROM documents WHERE SLEEP(600 + id) = 0");
        } catch (SQLException error) {
            return String.valueOf(error.getErrorCode());
        }
        throw new IllegalStateException("the query was not interrupted");
    }
}
