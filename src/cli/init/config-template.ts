// The example config folder that ships with the package (the bank from the manual). `init` and `demo` copy it.
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isClutter } from '../../core/code/folder-clutter.ts'
import { ownFileUrl } from '../../core/entry-points.ts'
import { makeDirectory } from '../../platform/make-directory.ts'

/** The folder is next to bin/ and dist/ in the package. A checkout runs with the same folder. */
const template = fileURLToPath(ownFileUrl('../config'))

/** Returns the sorted relative paths of the template's files. */
export async function templateFiles(): Promise<string[]> {
  const entries = await readdir(template, { recursive: true, withFileTypes: true })
  return entries
    .filter(entry => entry.isFile() && !isClutter(entry.name) && /\.(ts|js|mjs|yaml)$/.test(entry.name))
    .map(entry => relative(template, join(entry.parentPath, entry.name)))
    .sort()
}

/** Copies the files, overwriting any that exist in the target. */
export async function copyTemplate(target: string, files: readonly string[]): Promise<void> {
  for (const file of files) {
    makeDirectory(dirname(join(target, file)), { what: 'the folder' })
    await copyFile(join(template, file), join(target, file))
  }
}

const onePartition = `# Raise it when one node cannot decide all commands, or a consumer needs several workers. With events, that is a regrouping.
partitions: 1`

/** The template has the default number of partitions, which `demo` and the checkout use. A new project starts with one. */
export async function setOnePartition(target: string): Promise<void> {
  const path = join(target, 'glyn.yaml')
  const text = await readFile(path, 'utf8')
  const changed = text.replace(/^#.*\r?\npartitions: \d+/m, onePartition)
  await writeFile(path, changed.replace('Except for topic and', 'Except for topic, partitions and'))
}
