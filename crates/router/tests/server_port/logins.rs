//! The greeting and the login.

use crate::client::{CLOSED, Client, Login};
use crate::fixture::{Fixture, USER, connect, wait_until};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, SslOpts};
use mysql_common::constants::CapabilityFlags;
use std::net::TcpStream;
use std::time::Duration;

crate::on_both_families!(
    greeting_is_the_servers,
    tls_works_without_a_schema,
    command_line_client_connects_and_uploads,
    wrong_logins_get_the_servers_error,
    native_password_moves_without_another_method,
    drivers_without_key_retrieval_connect,
    other_methods_are_relayed,
    expired_password_can_be_changed,
    outdated_password_is_tried_once,
    change_user_works_after_a_move,
    node_accounts_are_refused_from_elsewhere,
    sessions_outlast_an_offline_server,
    login_outlasts_an_offline_server,
    login_outlasts_a_crash,
    failing_init_connect_gives_its_error,
    move_waits_for_a_free_connection,
    move_waits_for_an_account_in_the_backlog,
);

fn login(user: &str) -> Login<'_> {
    Login { user, schema: "", ..USER }
}

fn greeting_is_the_servers(fixture: &mut Fixture<'_>) {
    fixture.admin.run("SET GLOBAL sql_mode = 'NO_BACKSLASH_ESCAPES'");
    let (mut client, direct) = (fixture.client(), connect(fixture.server.address, USER).unwrap());
    fixture.admin.run("SET GLOBAL sql_mode = DEFAULT");
    let [through_port, direct] = [&client.greeting, &direct.greeting].map(|greeting| {
        const EXTENDED_METADATA: u32 = 8;
        (
            greeting.server_version_str(),
            greeting.status_flags(),
            greeting.default_collation(),
            greeting.auth_plugin_name_str(),
            greeting.capabilities().difference(CapabilityFlags::CLIENT_COMPRESS).bits() % (1 << 25),
            greeting.mariadb_ext_capabilities().bits() & EXTENDED_METADATA,
        )
    });
    assert_eq!(through_port, direct);
    fixture.switch_over();
    assert_eq!(
        client.run("SELECT @@sql_mode"),
        "NO_BACKSLASH_ESCAPES",
        "the next server has another default"
    );
}

fn tls_works_without_a_schema(fixture: &mut Fixture<'_>) {
    let tls =
        SslOpts::default().with_danger_accept_invalid_certs(true).with_danger_skip_domain_validation(true);
    let options = OptsBuilder::default()
        .ip_or_hostname(fixture.write_port.ip().to_string())
        .tcp_port(fixture.write_port.port())
        .user(Some(USER.user))
        .pass(Some(USER.password))
        .prefer_socket(false)
        .ssl_opts(tls);
    let conn = fixture.block_on(Conn::new(options));
    assert_eq!(
        conn.is_ok(),
        fixture.admin.greeting.capabilities().contains(CapabilityFlags::CLIENT_SSL),
        "{conn:?}"
    );
    let Ok(mut conn) = conn else { return };
    fixture.block_on(conn.query_drop("USE a")).unwrap();
    fixture.switch_over();
    let (_, cipher): (String, String) =
        fixture.block_on(conn.query_first("SHOW STATUS LIKE 'Ssl_cipher'")).unwrap().unwrap();
    assert_ne!(cipher, "");
    fixture.block_on(conn.disconnect()).unwrap();
}

/// From MariaDB 11.4 on, the client checks a self-signed certificate against the password.
fn command_line_client_connects_and_uploads(fixture: &mut Fixture<'_>) {
    fixture.admin.run("SET GLOBAL local_infile = 1");
    let file = fixture.server.socket().with_file_name("rows");
    std::fs::write(&file, "one\ntwo\n").unwrap();
    let output = std::process::Command::new(fixture.base.client("mysql"))
        .args(["--no-defaults", "--local-infile", "--user", USER.user])
        .arg(format!("--host={}", fixture.write_port.ip()))
        .arg(format!("--port={}", fixture.write_port.port()))
        .arg(format!("--execute=LOAD DATA LOCAL INFILE '{}' INTO TABLE a.t (v)", file.display()))
        .args(
            (fixture.is_mariadb()
                && fixture.admin.greeting.capabilities().contains(CapabilityFlags::CLIENT_SSL))
            .then_some("--ssl-verify-server-cert"),
        )
        .env("MYSQL_PWD", USER.password)
        .output()
        .unwrap();
    assert_eq!(fixture.stored(), "one;two", "{output:?}");
}

fn wrong_logins_get_the_servers_error(fixture: &mut Fixture<'_>) {
    fixture.client();
    // Servers pretend that unknown users have various authentication methods.
    let unknown = ["u1", "u2", "u3", "u4", "u5", "u6"].map(login);
    for wrong in
        unknown.into_iter().chain([Login { password: "wrong", ..USER }, Login { schema: "mysql", ..USER }])
    {
        let expected = connect(fixture.server.address, wrong).err().unwrap();
        assert_eq!(connect(fixture.write_port, wrong).err(), Some(expected));
    }
    assert!(!fixture.client().was_asked_for_password, "a failed login has emptied the cache");
}

fn native_password_moves_without_another_method(fixture: &mut Fixture<'_>) {
    if fixture
        .admin
        .run("SELECT 1 FROM information_schema.plugins WHERE plugin_name = 'mysql_native_password'")
        .is_empty()
    {
        return;
    }
    fixture.admin.run("CREATE USER native IDENTIFIED /*!50700 WITH mysql_native_password */ BY 'for-tests'");
    let mut client = connect(fixture.write_port, login("native")).unwrap();
    assert!(!client.was_asked_for_password);
    fixture.switch_over();
    client.run("DO 1");
}

fn drivers_without_key_retrieval_connect(fixture: &mut Fixture<'_>) {
    connect(fixture.server.address, USER).unwrap();
    let client = connect(fixture.write_port, Login { driver: "MariaDB Connector/J", ..USER }).unwrap();
    assert!(!client.was_asked_for_password);
    assert_eq!(fixture.router.pinned_sessions().len(), usize::from(!fixture.is_mariadb()));
    assert_eq!(fixture.router.unmovable_accounts().len(), usize::from(!fixture.is_mariadb()));
}

fn other_methods_are_relayed(fixture: &mut Fixture<'_>) {
    if fixture.is_mariadb() {
        return;
    }
    fixture.admin.run("CREATE USER sha IDENTIFIED WITH sha256_password BY 'for-tests'");
    let mut client = connect(fixture.write_port, login("sha")).unwrap();
    client.run("DO 1");
    fixture.switch_over();
    client.wait_until_closed();
}

fn expired_password_can_be_changed(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE USER expired IDENTIFIED BY 'for-tests' PASSWORD EXPIRE");
    let mut client = connect(fixture.write_port, login("expired")).unwrap();
    assert_eq!(client.query("SELECT 1").error, Some(1820));
    client.run(if fixture.is_mariadb() { "SET PASSWORD = PASSWORD('new')" } else { "SET PASSWORD = 'new'" });
    client.run("SELECT 1");
}

fn outdated_password_is_tried_once(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE USER pool IDENTIFIED BY 'for-tests'");
    fixture.admin.run(match fixture.is_mariadb() {
        true => "SET GLOBAL max_password_errors = 3",
        false => "ALTER USER pool FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 1",
    });
    let mut pool = [(); 8].map(|()| connect(fixture.write_port, login("pool")).unwrap());
    fixture.admin.run("ALTER USER pool IDENTIFIED BY 'new'");
    fixture.switch_over();
    pool.iter_mut().for_each(|client| client.start("DO 1"));
    assert_eq!(pool.map(|mut client| client.reply().error), [Some(CLOSED); 8]);
    assert_eq!(connect(fixture.write_port, Login { password: "new", ..login("pool") }).err(), None);
}

fn change_user_works_after_a_move(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE USER second IDENTIFIED BY 'for-tests'");
    let mut client = fixture.client();
    client.run("SET @x = 1");
    fixture.switch_over();
    client.change_user(login("second")).unwrap();
    fixture.switch_over();
    assert_eq!(client.run("SELECT CURRENT_USER(), DATABASE(), @x"), "second@%,NULL,NULL");
    assert_eq!(client.change_user(Login { password: "wrong", ..USER }), Err(1045));
}

fn node_accounts_are_refused_from_elsewhere(fixture: &mut Fixture<'_>) {
    let from_elsewhere = |fixture: &Fixture<'_>, login| fixture.connect_from(9, fixture.write_port, login);
    fixture.admin.run("CREATE USER node@'127.0.0.1' IDENTIFIED BY 'for-tests'");
    assert_eq!(connect(fixture.write_port, login("node")).err(), None);
    assert_eq!(from_elsewhere(fixture, login("node")).err(), Some(1045));
    assert_eq!(from_elsewhere(fixture, USER).unwrap().change_user(login("node")), Err(1045));
    let allowing =
        Fixture::with_options(fixture.server, fixture.base, |options| options.allow_node_accounts = true);
    assert_eq!(from_elsewhere(&allowing, login("node")).err(), None);
}

/// Refuses or admits clients as an agent does.
fn set_offline(fixture: &mut Fixture<'_>, is_offline: bool) {
    if !fixture.is_mariadb() {
        fixture.admin.run(&format!("SET GLOBAL offline_mode = {is_offline}"));
    } else if is_offline {
        fixture.admin.run("SET GLOBAL init_connect = 'CALL a.only_fail()'; KILL USER shop");
    } else {
        fixture.admin.run("SET GLOBAL init_connect = ''");
    }
}

fn counter(fixture: &mut Fixture<'_>, name: &str) -> u64 {
    let row = fixture.admin.run(&format!("SHOW GLOBAL STATUS LIKE '{name}'"));
    row.split_once(',').unwrap().1.parse().unwrap()
}

fn wait_for_repeated_logins(fixture: &mut Fixture<'_>) {
    let before = counter(fixture, "Connections");
    wait_until(|| counter(fixture, "Connections") > before + 5);
}

fn sessions_outlast_an_offline_server(fixture: &mut Fixture<'_>) {
    let replica = fixture.relay(0);
    fixture.routes.send_modify(|routes| routes.replicas = vec![replica.target.clone()]);
    for port in [fixture.write_port, fixture.read_port] {
        let mut client = connect(port, USER).unwrap();
        client.run("SET time_zone = '+03:00'");
        set_offline(fixture, true);
        wait_until(|| fixture.router.locate(client.greeting.connection_id()).is_none());
        client.start("DO 1");
        wait_for_repeated_logins(fixture);
        set_offline(fixture, false);
        assert_eq!(client.reply().error, None);
        assert_eq!(client.run("SELECT @@time_zone"), "+03:00");
    }
}

fn login_outlasts_an_offline_server(fixture: &mut Fixture<'_>) {
    set_offline(fixture, true);
    let port = fixture.write_port;
    let login = std::thread::spawn(move || connect(port, USER));
    wait_for_repeated_logins(fixture);
    set_offline(fixture, false);
    assert_eq!(login.join().unwrap().unwrap().run("SELECT DATABASE()"), "a");
}

fn login_outlasts_a_crash(fixture: &mut Fixture<'_>) {
    fixture.client();
    for (password, expected) in [(USER.password, Ok("a".to_owned())), ("wrong", Err(1043))] {
        let stream = TcpStream::connect(fixture.write_port).unwrap();
        // The greeting comes from the server that is about to crash.
        stream.peek(&mut [0]).unwrap();
        fixture.fail_over();
        let client = Client::log_in(stream, Login { password, ..USER });
        assert_eq!(client.map(|mut client| client.run("SELECT DATABASE()")), expected);
    }
}

fn failing_init_connect_gives_its_error(fixture: &mut Fixture<'_>) {
    let mut impatient = Fixture::with_options(fixture.server, fixture.base, |options| {
        options.wait = Duration::from_millis(200)
    });
    let mut client = impatient.client();
    fixture.admin.run("SET GLOBAL init_connect = 'CALL a.only_fail()'");
    impatient.switch_over();
    let errors = [client.query("SELECT 1").error, connect(fixture.write_port, USER).err()];
    fixture.admin.run("SET GLOBAL init_connect = ''");
    assert_eq!(errors, [Some(1184); 2]);
    client.wait_until_closed();
}

fn move_waits_for_a_free_connection(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE USER limited IDENTIFIED BY 'for-tests' WITH MAX_USER_CONNECTIONS 2");
    let mut client = connect(fixture.write_port, login("limited")).unwrap();
    let other = connect(fixture.server.address, login("limited")).unwrap();
    assert_eq!(connect(fixture.write_port, login("limited")).err(), Some(1226));
    fixture.admin.run("ALTER USER limited WITH MAX_USER_CONNECTIONS 1; FLUSH USER_RESOURCES");
    fixture.switch_over();
    client.start("DO 1");
    wait_for_repeated_logins(fixture);
    drop(other);
    assert_eq!(client.reply().error, None);
}

fn move_waits_for_an_account_in_the_backlog(fixture: &mut Fixture<'_>) {
    fixture.admin.run("CREATE USER late IDENTIFIED BY 'for-tests'");
    let mut client = connect(fixture.write_port, login("late")).unwrap();
    fixture.switch_over();
    fixture.routes.send_modify(|routes| routes.primary.as_mut().unwrap().opens = true);
    fixture.admin.run("ALTER USER late IDENTIFIED BY 'earlier'");
    let refused = counter(fixture, "Aborted_connects");
    client.start("DO 1");
    wait_until(|| counter(fixture, "Aborted_connects") > refused);
    fixture.admin.run("ALTER USER late IDENTIFIED BY 'for-tests'");
    fixture.routes.send_modify(|routes| routes.primary.as_mut().unwrap().opens = false);
    assert_eq!(client.reply().error, None);
}
