import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { checkSharedStore } from 'glyn-node/testing'
import { fileStore } from './file-store.ts'

const folder = mkdtempSync(join(tmpdir(), 'stores-'))

// The same name must open the same data, because the kit simulates several nodes.
const claims = await checkSharedStore({ create: name => fileStore(join(folder, `${name}.db`)) })
console.log(`${claims.length} claims hold`)
