apiVersion: v2
name: xenon
description: A MySQL or MariaDB cluster that fails over without losing acknowledged commits
type: application
version: 0.4.0
appVersion: "0.4.0"
keywords: [mysql, mariadb, high-availability]
