// The module for `glyn-node start --store ./store.ts`. MARIADB_URL is mysql://user:password@host:3306/database.
import { mariadbStore } from './mariadb-store.ts'

const url = process.env['MARIADB_URL']
if (url === undefined) throw new Error('Set MARIADB_URL to mysql://user:password@host:3306/database.')

export default mariadbStore(url)
