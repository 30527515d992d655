//! Compares the rows, definitions and accounts of an outside server with those of a node at the same position (M1).

mod accounts;
mod canonical;
mod outline;
mod programs;
mod tables;

use std::collections::BTreeSet;

use xenon_gtid::GtidSet;
use xenon_mysql::MysqlClient;
use xenon_mysql::literal::identifier;

use super::accounts::{AccountName, known_privileges};
use super::catalog::{self, Access, Scope, Table};
use super::connection::{Connection, Server};
use super::definition::Definition;
use super::import::{is_valid_view, unlogged};
use super::objects::Objects;
use super::rows::{RowFormat, TableCheck};
use super::snapshot::DonorSnapshot;
use super::stop_words::StopWords;
use super::worker::Worker;
use crate::CopyError;
use accounts::ComparedGrants;
use outline::Outline;

/// The differences that a comparison does not report.
#[derive(Debug, Clone, Default)]
pub struct Exemptions {
    /// The node's own accounts, which the copy has left alone.
    pub kept_accounts: BTreeSet<AccountName>,
    /// The databases, objects (`schema.name`) and users whose definitions may differ. Rows never may.
    pub accepted: Vec<String>,
}

/// One table of the source.
#[derive(Debug)]
struct SourceTable {
    name: String,
    names: (String, String),
    outline: Outline,
    check: TableCheck,
}

/// The checksums and definitions of an outside server at one position.
#[derive(Debug)]
pub struct Checksums {
    /// The position.
    pub position: GtidSet,
    server: Server,
    tables: Vec<SourceTable>,
    objects: Objects,
    privileges: BTreeSet<String>,
}

impl Checksums {
    /// Reads all tables in one snapshot.
    pub async fn of(source: &MysqlClient) -> Result<Checksums, CopyError> {
        let server = Server::of(source).await?;
        Worker::spawn(move || Self::read(server))?.join().await
    }

    async fn read(server: Server) -> Result<Checksums, CopyError> {
        let privileges = known_privileges(&mut server.connect().await?).await?;
        let DonorSnapshot { position, objects, tables: held } =
            DonorSnapshot::open(&server, Scope::Application, &StopWords::default()).await?;
        let mut tables = Vec::new();
        let add = async |connection: &mut Connection, table: &Table, definition: Definition| {
            // A provider need not log all writes to its own tables.
            if !table.is_system {
                tables.push(read_table(connection, table, &definition).await?);
            }
            Ok(())
        };
        held.read(add).await?;
        Ok(Checksums { position, server, tables, objects, privileges })
    }

    /// Returns the number of tables.
    pub fn tables(&self) -> usize {
        self.tables.len()
    }

    /// Describes each difference on a server that stands still at the same position.
    pub async fn compare(self, target: &MysqlClient, exempt: Exemptions) -> Result<Vec<String>, CopyError> {
        let server = Server::of(target).await?;
        Worker::spawn(move || self.differences(server, exempt))?.join().await
    }

    async fn differences(self, server: Server, exempt: Exemptions) -> Result<Vec<String>, CopyError> {
        let mut connection = unlogged(&server).await?;
        let judge = outline::Judge {
            is_same_series: self.server.dialect.version.series() == server.dialect.version.series(),
            accepted: &exempt.accepted,
        };
        let mut differences = self.compare_tables(&mut connection, &judge).await?;
        "listing the stored programs, views and accounts".clone_into(&mut connection.what);
        let own = Objects::read(&mut connection, Scope::Application).await?;
        differences.extend(judge.all(programs::outlines(&self.objects), programs::outlines(&own)));
        differences.extend(self.outdated_placeholders(&own, &judge).await?);
        differences.extend(self.compare_accounts(&mut connection, &own, &exempt, &judge).await?);
        Ok(differences)
    }

    async fn compare_tables(
        &self,
        connection: &mut Connection,
        judge: &outline::Judge<'_>,
    ) -> Result<Vec<String>, CopyError> {
        let found = catalog::in_scope(connection, Scope::Application).await?;
        let mut others: BTreeSet<String> =
            found.into_iter().filter(|table| !table.is_system).map(|table| table.name).collect();
        let mut differences = Vec::new();
        for SourceTable { name, names, outline, check } in &self.tables {
            connection.what = format!("comparing {name}");
            if !others.remove(name) {
                differences.push(format!("{name}: the table is missing"));
                continue;
            }
            let definition = Definition::read(connection, name).await?;
            let own = tables::outline(name, names, &definition);
            differences.extend(judge.one(outline, &own));
            let lacks_column = !check.format.has_its_columns_in(&definition);
            if lacks_column {
                differences.push(format!("{name}: the rows cannot be compared, because a column is missing"));
            } else if let Some(difference) = check.difference(connection).await? {
                differences.push(format!("{name}: {difference}"));
            }
        }
        differences.extend(others.iter().map(|name| format!("{name}: the source has no such table")));
        Ok(differences)
    }

    /// A view works again when its missing table is created again, and its placeholder does not.
    async fn outdated_placeholders(
        &self,
        own: &Objects,
        judge: &outline::Judge<'_>,
    ) -> Result<Vec<String>, CopyError> {
        let mut differences = Vec::new();
        for view in own.programs.iter().filter(|it| programs::is_placeholder(it)) {
            let name = format!("{}.{}", identifier(&view.names.0), identifier(&view.names.1));
            if is_valid_view(&mut self.server.connect().await?, &name).await? {
                let what = " works on the source by now, and is a placeholder on the node; to replicate it, repeat its \
                            definition on the source with CREATE OR REPLACE VIEW";
                differences.extend(judge.unless_accepted(&programs::outline(view), what));
            }
        }
        Ok(differences)
    }

    async fn compare_accounts(
        &self,
        connection: &mut Connection,
        own: &Objects,
        exempt: &Exemptions,
        judge: &outline::Judge<'_>,
    ) -> Result<Vec<String>, CopyError> {
        let tables = self.tables.iter().map(|table| &table.names);
        let programs = self.objects.programs.iter().map(|program| &program.names);
        let mut privileges = &self.privileges & &known_privileges(connection).await?;
        // The agents revoke these (F3).
        privileges.remove("READ_ONLY ADMIN");
        if connection.dialect.is_mariadb() && connection.dialect.lets_super_write() {
            privileges.remove("SUPER");
        }
        let compared = ComparedGrants::new(privileges, tables.chain(programs));
        // The node may have an account for a host name, and ignore it.
        let mut skipped: BTreeSet<_> = super::accounts::names(connection).await?.into_iter().collect();
        for account in &own.accounts {
            skipped.remove(&account.name);
        }
        skipped.extend(exempt.kept_accounts.iter().cloned());
        skipped.insert(super::accounts::agent_role());
        let outlines = |objects: &Objects| {
            let accounts = objects.accounts.iter().filter(|account| !account.is_in(&skipped));
            accounts.map(|account| compared.outline(account)).collect()
        };
        Ok(judge.all(outlines(&self.objects), outlines(own)))
    }
}

async fn read_table(
    connection: &mut Connection,
    table: &Table,
    definition: &Definition,
) -> Result<SourceTable, CopyError> {
    connection.what = format!("reading {} for a comparison", table.name);
    let rows =
        if table.access == Access::NoRows { format!("{} LIMIT 0", table.name) } else { table.name.clone() };
    let format = RowFormat::of(&rows, definition, connection.dialect);
    let checksum = format.checksum(connection).await?;
    Ok(SourceTable {
        name: table.name.clone(),
        names: table.names.clone(),
        outline: tables::outline(&table.name, &table.names, definition),
        check: TableCheck { format, checksum },
    })
}
