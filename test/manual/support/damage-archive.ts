// Damages an archive in a folder, as a failing disk would.
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { inflateRawSync } from 'node:zlib'
import { archiveMagic } from '../../../src/features/archive/format/increment.ts'
import { readFrames } from '../../../src/features/backup/index.ts'

/** Flips one bit in the increment that holds the text. Which object has that increment depends on timing. */
export async function damageIncrementWith(folder: string, text: string): Promise<void> {
  let damaged = 0
  for (const file of globSync(`${folder}/*/[0-9]*/[0-9]*[0-9]`)) {
    const bytes = readFileSync(file)
    for await (const { kind, body, offset } of readFrames([bytes], { magic: archiveMagic })) {
      if (kind !== 'packed' || !inflateRawSync(body).includes(text)) continue
      const middle = offset + Math.floor(body.length / 2)
      bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle)
      writeFileSync(file, bytes)
      damaged += 1
    }
  }
  if (damaged === 0) throw new Error(`No increment in ${folder} holds ${text}.`)
}
