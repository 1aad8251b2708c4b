// Finds the lines of `_headers` whose values are joined into a header that contradicts itself.
import { type HeaderLine, type HeaderRule, linesFor, valuesOf } from '../../server/web/header-rules.ts'

/** Browsers ignore or refuse a list in these headers. */
const singleValued =
  /^(x-frame-options|strict-transport-security|cross-origin-(opener|embedder|resource)-policy(-report-only)?|access-control-(allow-origin|allow-credentials|max-age)|content-(disposition|location)|expires|location|origin-agent-cluster|service-worker-allowed|x-xss-protection)$/

/** Returns a text for each pair of lines. It quotes no value, which may be a password. */
export function findContradictions(rules: readonly HeaderRule[]): string[] {
  const found = new Map<string, string>()
  for (const path of samplePaths(rules))
    for (const [name, lines] of linesFor(rules, path)) {
      const joined = valuesOf(lines)
      for (const [index, later] of joined.entries()) {
        const earlier = joined.slice(0, index).find(line => contradict(line, later))
        const pair = `${later.number} contradicts line ${earlier?.number}`
        if (earlier !== undefined && !found.has(pair))
          found.set(pair, `${pair}: ${path} gets both values of ${name}, joined with a comma`)
      }
    }
  return [...found.values()]
}

/** Returns the path of each rule, and paths in which two rules overlap. A wildcard matches itself, so it can stay. */
function samplePaths(rules: readonly HeaderRule[]): ReadonlySet<string> {
  const paths = new Set(rules.map(({ path }) => path))
  const wide = rules.filter(({ path }) => /\*|\/:/.test(path))
  for (const one of wide)
    for (const other of wide) {
      const [head = '', tail = ''] = fill(one.path, other.path).split('*')
      const filled = fill(other.path, head)
      const rest = filled.startsWith(head) ? filled.slice(head.length) : filled.replace(/^[^*]*/, '')
      const path = head + rest + (rest.endsWith(tail) ? '' : tail)
      if (one.pattern.test(path) && other.pattern.test(path)) paths.add(path)
    }
  return paths
}

/** Replaces placeholders with the segments of another path. */
const fill = (path: string, other: string): string =>
  path
    .split('/')
    .map((segment, index) => (segment.startsWith(':') && other.split('/')[index]) || segment)
    .join('/')

function contradict(one: HeaderLine, other: HeaderLine): boolean {
  if (!one.name.endsWith('cache-control')) return singleValued.test(one.name)
  const [first, second] = [directivesOf(one), directivesOf(other)]
  return excludes(first, second) || excludes(second, first)
}

type Directives = ReadonlyMap<string, string>

function directivesOf({ value }: HeaderLine): Directives {
  const found = (value ?? '').toLowerCase().matchAll(/([\w-]+)(?:="?(\d+))?/g)
  return new Map([...found].map(([, name = '', seconds = '']) => [name, seconds]))
}

const excludes = (one: Directives, other: Directives): boolean =>
  [...one].some(([name, seconds]) => (other.get(name) ?? seconds) !== seconds) ||
  ((one.has('private') || one.has('no-store')) && other.has('public')) ||
  ((one.has('no-cache') || one.has('no-store')) &&
    (other.has('immutable') || Number(other.get('max-age')) > 0 || Number(other.get('s-maxage')) > 0))
