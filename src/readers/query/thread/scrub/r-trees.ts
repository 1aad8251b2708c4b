// Clears the nodes of R-Trees. To delete a cell, SQLite shifts the later ones and lowers the count, so old bytes stay
// behind the last cell of the node's blob.
import type { Database } from 'better-sqlite3'
import { formatOf, quoted, virtualTables } from './virtual-tables.ts'

/** A node begins with the depth of the tree and its number of cells, in two bytes each. */
const nodeHeaderBytes = 4
const nodesPerTransaction = 64

/** Yields after each short transaction. The query may write in between. */
export function* purgeRTrees(db: Database): Generator<void> {
  const columnsOf = (table: string): number => db.prepare(`select * from ${quoted(table)}`).columns().length
  for (const { name } of virtualTables(db).filter(table => formatOf(table) === 'R-Tree')) {
    // Auxiliary columns follow the two columns of the rowid table. A cell has an id of 8 bytes, and 4 per coordinate.
    const coordinates = columnsOf(name) - 1 - (columnsOf(`${name}_rowid`) - 2)
    const nodes = quoted(`${name}_node`)
    const read = db
      .prepare<[number], [number, Buffer]>(
        `select nodeno, data from ${nodes} where nodeno > ? order by nodeno limit ${nodesPerTransaction}`,
      )
      .raw()
      .safeIntegers(false)
    const clearAfter = db.transaction((after: number): number | undefined => {
      const rows = read.all(after)
      for (const [number, data] of rows) {
        const unused = data.subarray(nodeHeaderBytes + data.readUInt16BE(2) * (8 + 4 * coordinates))
        if (unused.every(byte => byte === 0)) continue
        unused.fill(0)
        db.prepare(`update ${nodes} set data = ? where nodeno = ?`).run(data, number)
      }
      return rows.at(-1)?.[0]
    })
    for (let after: number | undefined = 0; after !== undefined; yield) {
      // Shadow tables are otherwise read-only.
      db.unsafeMode(true)
      try {
        after = clearAfter(after)
      } finally {
        db.unsafeMode(false)
      }
    }
  }
}
