// Makes an archive as large as months without merging would.
import { objectName, parseObject } from '../../../src/features/archive/format/archive-names.ts'
import { decodeObject, encodeObject, pack } from '../../../src/features/archive/format/increment.ts'

/** Yields the names and bytes of restore points without new entries, from the given object up to increment `through`. */
export async function* objectsAfter(name, bytes, through) {
  const { object, ...series } = parseObject({ name, bytes: bytes.length })
  const last = (await decodeObject(bytes, name, { span: object })).at(-1)
  const packed = await pack([])
  for (let number = last.number + 1; number <= through; number += 1)
    yield [objectName(series, { first: number, last: number }), encodeObject([{ ...last, number, packed }])]
}
