// Loads the published schemas with a protobuf library that is independent of our codecs.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import protobuf from 'protobufjs'

const folder = fileURLToPath(new URL('../../proto', import.meta.url))

/** Loads a file from `proto/` with its imports. */
export async function loadSchema(file: string): Promise<protobuf.Root> {
  const root = new protobuf.Root()
  root.resolvePath = (_, target) => join(folder, target)
  return await root.load(file)
}
