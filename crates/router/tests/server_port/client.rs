//! A minimal blocking client. Unlike a driver, it exposes every packet and sends only what a test asks for.

use mysql_common::io::{BufMutExt, ParseBuf};
use mysql_common::packets::HandshakePacket;
use mysql_common::scramble::{scramble_native, scramble_sha256};
use std::io::{BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;

pub(crate) const SESSION_TRACK: u32 = 1 << 23;
pub(crate) const DEPRECATE_EOF: u32 = 1 << 24;
/// Switches the capability for multiple statements off.
pub(crate) const SINGLE_STATEMENTS: u32 = 1 << 16;
/// Protocol 4.1, a schema, multiple statements and results, authentication plugins, attributes and expired passwords.
const BASIC: u32 = 0x005F_A20D;
const PART_MAX: usize = 0xFF_FFFF;

pub(crate) const PING: &[u8] = &[0x0E];
pub(crate) const RESET_CONNECTION: &[u8] = &[0x1F];
/// The code that stands for a closed connection, as in libmysqlclient.
pub(crate) const CLOSED: u16 = 2013;

#[derive(Clone, Copy)]
pub(crate) struct Login<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    pub(crate) schema: &'a str,
    pub(crate) capabilities: u32,
    pub(crate) driver: &'a str,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Parameter {
    Integer(i64),
    Double(f64),
    Text(&'static str),
    /// The value was sent ahead.
    LongData,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Reply {
    /// Escaped, for readable differences.
    pub(crate) packets: Vec<String>,
    pub(crate) rows: Vec<Vec<u8>>,
    pub(crate) error: Option<u16>,
    pub(crate) status: u16,
    pub(crate) insert_id: u64,
}

pub(crate) struct Client {
    stream: BufReader<TcpStream>,
    sequence: u8,
    sends_eof: bool,
    pub(crate) greeting: HandshakePacket<'static>,
    pub(crate) was_asked_for_password: bool,
    /// The ids of the prepared statements, in the order of their preparation.
    statements: Vec<[u8; 4]>,
}

fn code(error: &[u8]) -> u16 {
    u16::from_le_bytes([error[1], error[2]])
}

fn read_packet(stream: &mut impl Read) -> Result<(u8, Vec<u8>), u16> {
    let mut read = |len| {
        let mut bytes = vec![0; len];
        stream.read_exact(&mut bytes).map(|()| bytes).map_err(|error| {
            assert_ne!(error.kind(), ErrorKind::WouldBlock, "no answer");
            CLOSED
        })
    };
    let header = read(4)?;
    Ok((header[3], read(u32::from_le_bytes([header[0], header[1], header[2], 0]) as usize)?))
}

fn proof(method: &[u8], nonce: &[u8], password: &str) -> Vec<u8> {
    match method {
        b"mysql_native_password" => scramble_native(nonce, password.as_bytes()).unwrap().to_vec(),
        b"sha256_password" => vec![1],
        _ => scramble_sha256(nonce, password.as_bytes()).unwrap().to_vec(),
    }
}

impl Client {
    pub(crate) fn log_in(stream: TcpStream, login: Login<'_>) -> Result<Client, u16> {
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(crate::fixture::TIMEOUT)).unwrap();
        let mut stream = BufReader::new(stream);
        let (_, greeting) = read_packet(&mut stream)?;
        if greeting[0] == 0xFF {
            return Err(code(&greeting));
        }
        let greeting = ParseBuf(&greeting).parse::<HandshakePacket<'_>>(()).unwrap().into_owned();
        let method = greeting.auth_plugin_name_ref().unwrap();
        let mut response =
            [&(BASIC ^ login.capabilities).to_le_bytes()[..], &[0, 0, 0, 64, 45], &[0; 23]].concat();
        response.extend([login.user.as_bytes(), &[0]].concat());
        response.put_lenenc_str(&proof(method, &greeting.nonce(), login.password));
        response.extend([login.schema.as_bytes(), &[0], method, &[0]].concat());
        let mut attributes = b"\x0c_client_name".to_vec();
        attributes.put_lenenc_str(login.driver.as_bytes());
        response.put_lenenc_str(&attributes);
        let sends_eof = login.capabilities & DEPRECATE_EOF == 0;
        let mut client = Client {
            stream,
            sequence: 1,
            sends_eof,
            greeting,
            was_asked_for_password: false,
            statements: Vec::new(),
        };
        client.write(&response);
        client.authenticate(login.password).map(|()| client)
    }

    pub(crate) fn change_user(&mut self, login: Login<'_>) -> Result<(), u16> {
        self.send(format!("\x11{}\0\0{}\0\x2d\0other\0\0", login.user, login.schema).as_bytes());
        self.authenticate(login.password)
    }

    fn authenticate(&mut self, password: &str) -> Result<(), u16> {
        let mut nonce = self.greeting.nonce();
        loop {
            match &self.read()?[..] {
                [0, ..] => return Ok(()),
                [1, 3] => {}
                [1, 4] => {
                    self.was_asked_for_password = true;
                    self.write(&[2]);
                }
                [1, key @ ..] => {
                    let mixed: Vec<u8> =
                        password.bytes().chain([0]).zip(nonce.iter().cycle()).map(|(a, b)| a ^ b).collect();
                    self.write(&mysql_common::crypto::encrypt(&mixed, key));
                }
                [0xFE, switch @ ..] => {
                    let (method, rest) = switch.split_at(switch.iter().position(|byte| *byte == 0).unwrap());
                    nonce = rest[1..21].to_vec();
                    self.write(&proof(method, &nonce, password));
                }
                error => return Err(code(error)),
            }
        }
    }

    fn read(&mut self) -> Result<Vec<u8>, u16> {
        let (sequence, content) = read_packet(&mut self.stream)?;
        // The error with which a server closes an idle session answers no command.
        assert!(sequence == self.sequence || content[0] == 0xFF, "packets out of order");
        self.sequence = sequence.wrapping_add(1);
        Ok(content)
    }

    fn write(&mut self, content: &[u8]) {
        for part in content.chunks(PART_MAX) {
            // The next read notices a closed connection.
            let _ = self
                .stream
                .get_mut()
                .write_all(&[&part.len().to_le_bytes()[..3], &[self.sequence], part].concat());
            self.sequence += 1;
        }
    }

    pub(crate) fn send(&mut self, command: &[u8]) {
        self.sequence = 0;
        self.write(command);
    }

    fn record(&mut self, reply: &mut Reply) -> Result<Vec<u8>, u16> {
        let packet = self.read()?;
        reply.packets.push(packet.escape_ascii().to_string());
        if packet[0] == 0xFF { Err(code(&packet)) } else { Ok(packet) }
    }

    fn definitions(&mut self, count: u8, reply: &mut Reply) -> Result<(), u16> {
        (0..count + u8::from(self.sends_eof && count > 0)).try_for_each(|_| self.record(reply).map(drop))
    }

    fn results(&mut self, reply: &mut Reply) -> Result<(), u16> {
        loop {
            let mut packet = self.record(reply)?;
            if ![0, 0xFE].contains(&packet[0]) {
                self.definitions(packet[0], reply)?;
                packet = self.record(reply)?;
                while packet[0] != 0xFE {
                    reply.rows.push(packet);
                    packet = self.record(reply)?;
                }
            }
            // The small warning count of an EOF packet has the same size as these two numbers.
            let mut rest = ParseBuf(&packet[1..]);
            rest.eat_lenenc_int();
            reply.insert_id = rest.eat_lenenc_int();
            reply.status = rest.eat_u16_le();
            if reply.status & 8 == 0 {
                return Ok(());
            }
        }
    }

    pub(crate) fn reply(&mut self) -> Reply {
        let mut reply = Reply::default();
        reply.error = self.results(&mut reply).err();
        reply
    }

    pub(crate) fn command(&mut self, command: &[u8]) -> Reply {
        self.send(command);
        self.reply()
    }

    pub(crate) fn start(&mut self, sql: &str) {
        self.send(&[&[3], sql.as_bytes()].concat());
    }

    pub(crate) fn query(&mut self, sql: &str) -> Reply {
        self.start(sql);
        self.reply()
    }

    /// Runs a statement that must succeed. Returns its rows as `a,b;c,d`.
    #[track_caller]
    pub(crate) fn run(&mut self, sql: &str) -> String {
        let reply = self.query(sql);
        assert_eq!(reply.error, None, "{sql:.200}: {:?}", reply.packets.last());
        let row = |row: &Vec<u8>| {
            let mut rest = ParseBuf(row);
            let value = || match rest.0.first()? {
                0xFB => rest.checked_eat(1).map(|_| "NULL".into()),
                _ => Some(String::from_utf8_lossy(rest.eat_lenenc_str())),
            };
            std::iter::from_fn(value).collect::<Vec<_>>().join(",")
        };
        reply.rows.iter().map(row).collect::<Vec<_>>().join(";")
    }

    pub(crate) fn prepare(&mut self, sql: &str) -> Reply {
        self.send(&[&[0x16], sql.as_bytes()].concat());
        self.statements.push([0; 4]);
        let mut reply = Reply::default();
        let result = self.record(&mut reply).and_then(|ok| {
            self.statements.last_mut().unwrap().copy_from_slice(&ok[1..5]);
            // The id is arbitrary.
            reply.packets[0] = ok[5..].escape_ascii().to_string();
            self.definitions(ok[7], &mut reply)?;
            self.definitions(ok[5], &mut reply)
        });
        Reply { error: result.err(), ..reply }
    }

    pub(crate) fn execute(
        &mut self,
        statement: usize,
        parameter: Option<Parameter>,
        sends_type: bool,
    ) -> Reply {
        self.start_execution(statement, parameter, sends_type);
        self.reply()
    }

    pub(crate) fn close_statement(&mut self, statement: usize) {
        self.send(&[&[0x19][..], &self.statements[statement]].concat());
    }

    pub(crate) fn start_execution(
        &mut self,
        statement: usize,
        parameter: Option<Parameter>,
        sends_type: bool,
    ) {
        let mut command = [&[0x17][..], &self.statements[statement], &[0, 1, 0, 0, 0]].concat();
        if let Some(parameter) = parameter {
            let (kind, value) = match parameter {
                Parameter::Integer(value) => (8, value.to_le_bytes().to_vec()),
                Parameter::Double(value) => (5, value.to_le_bytes().to_vec()),
                Parameter::Text(value) => (0xFD, [&[value.len() as u8], value.as_bytes()].concat()),
                Parameter::LongData => (0xFC, Vec::new()),
            };
            command.extend(if sends_type { vec![0, 1, kind, 0] } else { vec![0, 0] });
            command.extend(value);
        }
        self.send(&command);
    }

    pub(crate) fn open_cursor(&mut self, statement: usize) -> Reply {
        self.command(&[&[0x17][..], &self.statements[statement], &[1, 1, 0, 0, 0]].concat())
    }

    /// Fetches up to 100 rows and returns their number.
    pub(crate) fn fetch(&mut self, statement: usize) -> usize {
        self.send(&[&[0x1C][..], &self.statements[statement], &[100, 0, 0, 0]].concat());
        std::iter::repeat_with(|| self.read().unwrap()).take_while(|packet| packet[0] == 0).count()
    }

    pub(crate) fn send_long_data(&mut self, statement: usize, data: &str) {
        self.send(&[&[0x18][..], &self.statements[statement], &[0, 0], data.as_bytes()].concat());
    }

    /// Waits until the other side closes the connection.
    pub(crate) fn wait_until_closed(mut self) {
        while read_packet(&mut self.stream).is_ok() {}
    }
}
