// Turns the arguments of `npm test` and `npm run test:system` into test files. All paths are relative to the checkout, with slashes.
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join, posix, relative, resolve } from 'node:path'
import { exitWithUsageError } from './parse-flags.ts'
import { checkout, findTestFiles, systemParts } from './test-files.ts'

export interface Tests {
  readonly quick: readonly string[]
  readonly system: readonly string[]
  /** Returns the files of `src` that a test imports. */
  sourcesOf(file: string): ReadonlySet<string>
}

export interface Choice {
  readonly files: readonly string[]
  /** What the user should know about the choice, one line each. */
  readonly notes: readonly string[]
}

const isInside = (file: string, path: string): boolean => file === path || file.startsWith(`${path}/`)
const countOf = ({ length }: readonly string[], noun: string): string =>
  `${length} ${noun}${length === 1 ? '' : 's'}`

/** Each argument is a part of the system tests, or a folder or a file of `test` or `src`. None means the whole suite. */
export function chooseFiles(suite: string, args: readonly string[], tests = findTests()): Choice {
  const parts = new Map<string, string>(suite === 'system' ? Object.entries(systemParts) : [])
  const all = suite === 'system' ? tests.system : tests.quick
  if (args.length === 0) return { files: all, notes: [] }
  const notes: string[] = []
  const files = args.flatMap(arg => {
    const ending = parts.get(arg)
    if (ending !== undefined) return all.filter(file => file.endsWith(ending))
    const path = relative(checkout, resolve(arg)).replaceAll('\\', '/')
    const { found, nearest } = findFor(path, all, tests)
    if (found.length === 0) exitWithUsageError(describeNoMatch(arg, [...parts.keys()]))
    if (nearest !== path)
      notes.push(`No test of this suite imports ${path}, so those of ${nearest} were chosen.`)
    for (const asked of suite === 'system' ? [] : new Set([path, nearest])) {
      const slower = testsOf(asked, tests.system, tests)
      if (slower.length > 0)
        notes.push(`Left out ${countOf(slower, 'slower file')}: npm run test:system -- ${asked}`)
    }
    return found
  })
  return { files: [...new Set(files)], notes: [...new Set(notes)] }
}

function testsOf(path: string, files: readonly string[], tests: Tests): readonly string[] {
  if (!isInside(path, 'src')) return files.filter(file => isInside(file, path))
  // The tests at the mirrored path often reach its code only through a whole node.
  const mirror = path.replace('src', 'test')
  const isMirrored = (file: string): boolean =>
    isInside(file, mirror) || file.replace(/\.\w+\.ts$/, '.ts') === mirror
  const importsIt = (file: string): boolean =>
    [...tests.sourcesOf(file)].some(source => isInside(source, path))
  return files.filter(file => isMirrored(file) || importsIt(file))
}

/** For a source without tests, `nearest` is the closest folder above it that has some. */
function findFor(
  path: string,
  files: readonly string[],
  tests: Tests,
): { found: readonly string[]; nearest: string } {
  const found = testsOf(path, files, tests)
  const isUntested = found.length === 0 && path.startsWith('src/') && existsSync(join(checkout, path))
  return isUntested ? findFor(posix.dirname(path), files, tests) : { found, nearest: path }
}

function describeNoMatch(arg: string, parts: readonly string[]): string {
  const advice =
    parts.length > 0
      ? `Give a folder or a file of test or src, or one of these parts: ${parts.join(', ')}.`
      : 'Give a folder, a .test.ts file or a file of src. Other tests belong to npm run test:system.'
  return `${arg} matches no test. ${advice} Write options of tap as --name=value.`
}

export function findTests(): Tests {
  const imports = new Map<string, readonly string[]>()
  function sourcesOf(test: string): ReadonlySet<string> {
    const reached = new Set([test])
    for (const file of reached) {
      // A helper beside a test imports its subject, whereas `test/support` imports the whole product.
      if (!isInside(file, 'test') || isInside(file, 'test/support')) continue
      if (!imports.has(file)) imports.set(file, readImports(file))
      for (const imported of imports.get(file)) reached.add(imported)
    }
    return new Set(reached.values().filter(file => isInside(file, 'src')))
  }
  return {
    quick: findTestFiles('.test.ts'),
    system: Object.values(systemParts).flatMap(findTestFiles),
    sourcesOf,
  }
}

/** Tests also hold programs as strings, whose imports may name files that do not exist here. */
const readImports = (file: string): readonly string[] =>
  [...readFileSync(join(checkout, file), 'utf8').matchAll(/\b(?:from |import |import\()'(\.\.?\/[^']+)'/g)]
    .map(([, specifier]) => posix.join(posix.dirname(file), specifier))
    .filter(path => statSync(join(checkout, path), { throwIfNoEntry: false })?.isFile())
