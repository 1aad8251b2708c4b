// Finds the files of a query that the module hooks neither record nor copy: its CommonJS modules and its `.sql` files.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type CodePart, hashBytes, type PluginPart } from '../../plugin/plugin-parts.ts'
import { findByName, withoutComments } from '../../plugin/trace-imports.ts'

const commonJs = /\brequire\(\s*['"`]([^'"`\n]+)|\b(?:from|import)[\s(]*['"]([^'"\n]+\.c[jt]s)['"]/g
const sqlPath = /(?<=['"`}])[^'"`}\n]+\.sql(?=['"`])/g
const packageOrData = /[\\/]node_modules[\\/]|\.json$/
/** Such code may produce the `.sql` file, and each rebuild would then cause another. */
const writesFiles = /\b(?:writeFile|appendFile|createWriteStream|openSync|open\()/

/** Follows literal paths only, and returns the files as they are on disk now. */
export function findIncluded(parts: readonly PluginPart[]): readonly CodePart[] {
  const sources = new Map(parts.map(({ file, source }) => [file, source]))
  const found: CodePart[] = []
  let mayWrite = false
  // Iterating over a Map also visits the entries that are added meanwhile.
  for (const [importer, bytes] of sources) {
    if (!/\.[cm]?[jt]s$/.test(importer)) continue
    const code = withoutComments(new TextDecoder().decode(bytes))
    const modules = [...code.matchAll(commonJs)].flatMap(([, required, imported = '']) =>
      findByName(required ?? imported, importer),
    )
    const scripts = code.match(sqlPath) ?? []
    mayWrite ||= writesFiles.test(code)
    for (const file of [...modules, ...scripts.map(path => join(dirname(importer), path))]) {
      if (sources.has(file) || packageOrData.test(file)) continue
      try {
        const source = readFileSync(file)
        sources.set(file, source)
        found.push({ file, hash: hashBytes(source), isLinked: true })
      } catch {
        // The text may be no path at all. If it is one, the query's own code reports the error.
      }
    }
  }
  return mayWrite ? found.filter(({ file }) => !file.endsWith('.sql')) : found
}
