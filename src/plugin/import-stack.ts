// The stack frames of a failed import. They lead to the user's file even for a syntax error, which has no frame of its own.
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { plainStack } from './plugin-files.ts'

export interface SyntaxPosition {
  readonly file: string
  readonly line: number
  readonly column: number
}

const parseMsMax = 3000

/** Parses the files without running them. Node.js prints the position of the first error. */
const parseFiles = `
for (const file of process.argv.slice(1).filter(file => /\\.m?[jt]s$/.test(file))) {
  const source = fs.readFileSync(file, 'utf8')
  const code = file.endsWith('ts') ? require('module').stripTypeScriptTypes(source) : source
  new vm.SourceTextModule(code, { identifier: url.pathToFileURL(file).href })
}`

/** Returns undefined if the position is unknown. `files` are those that the import has read. */
export async function findSyntaxPosition(
  error: Error,
  files: readonly string[],
): Promise<SyntaxPosition | undefined> {
  const stack = plainStack(error) ?? ''
  // Code that throws a SyntaxError while it runs, as `JSON.parse` does, has a frame.
  if (/^ +at .*file:/m.test(stack) && !stack.startsWith('file:')) return undefined
  // The errors of V8's parser reveal their position only when they end a process.
  return positionIn(stack) ?? positionIn(await printUncaught(files))
}

function printUncaught(files: readonly string[]): Promise<string> {
  const flags = ['--experimental-vm-modules', '--no-warnings', '--eval', parseFiles]
  return new Promise(resolve => {
    execFile(process.execPath, [...flags, ...files], { timeout: parseMsMax, env: {} }, (_, __, stderr) =>
      resolve(stderr),
    )
  })
}

/** Node.js prints the URL and the line, then some source, and then carets below the mistake. */
function positionIn(printed: string): SyntaxPosition | undefined {
  const [, url, line] = /^(file:\S+?):(\d+)$/m.exec(printed) ?? []
  if (url === undefined) return undefined
  const indent = /^(\s*?)\^+$/m.exec(printed)?.[1]?.replaceAll('\n', '') ?? ''
  return { file: fileURLToPath(url), line: Number(line), column: indent.length + 1 }
}

/** Returns only frames, because the stack of a syntax error quotes the source, which must not leave the node. */
export function framesOfImport(error: unknown, position: SyntaxPosition | undefined): readonly string[] {
  if (position !== undefined) return [`    at ${position.file}:${position.line}:${position.column}`]
  return (plainStack(error) ?? '').split('\n').filter(line => /^ +at /.test(line))
}
