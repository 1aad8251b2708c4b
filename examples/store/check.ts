// Tests the store on a real server: MARIADB_URL=mysql://user:password@host:3306/database node check.ts
import { checkStore } from 'glyn-node/testing'
import { mariadbStore } from './mariadb-store.ts'

const url = process.env['MARIADB_URL']
if (url === undefined) throw new Error('Set MARIADB_URL to mysql://user:password@host:3306/database.')

for (const requirement of await checkStore(() => mariadbStore(url))) console.log(`✓ ${requirement}`)
