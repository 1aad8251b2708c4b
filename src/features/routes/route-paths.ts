// The paths of routes: which ones are valid, which requests they match, and when two routes overlap.

export type Params = Readonly<Record<string, string>>

const segmentsOf = (path: string): readonly string[] => path.slice(1).split('/')
const isParameter = (segment: string): boolean => segment.startsWith(':')
const isDots = (segment: string): boolean => segment === '.' || segment === '..'
/** An encoded slash hides `..` from `new URL`, but not from the file name or the URL into which a route puts its parameter. */
const leavesFolder = (segment: string): boolean => /(^|[/\\])\.\.($|[/\\])/.test(segment)

/** Returns what is allowed instead, or null for a valid path. */
export function findPathMistake(path: unknown): string | null {
  const form = /^(\/(:[A-Za-z_]\w*|[^/:*?#%\\\s][^/*?#%\\\s]*))*(\/\*?)?$/
  if (typeof path !== 'string' || path === '' || !form.test(path) || segmentsOf(path).some(isDots))
    return 'a path such as /invoices/:id, or /api/* for everything below /api'
  if (/^\/v1(\/|$)|^\/(healthz|readyz)$/.test(path))
    return 'a path outside /v1, /healthz and /readyz, which belong to the node'
  const names = segmentsOf(path).filter(isParameter)
  return new Set(names).size === names.length ? null : 'a different name for each parameter'
}

/**
 * Returns the decoded segments of a request's path, or null if it is malformed. That includes every path that `new URL`
 * would change, because the route would then see a path that it has not declared.
 */
export function parsePath(path: string): readonly string[] | null {
  if (!path.startsWith('/') || /[\\#]/.test(path)) return null
  try {
    const segments = path.includes('%') ? segmentsOf(path).map(decodeURIComponent) : segmentsOf(path)
    return segments.some(isDots) || segments.some(leavesFolder) ? null : segments
  } catch {
    return null
  }
}

/** Returns a function that returns the parameters of a parsed path, or null if it does not match. */
export function createMatcher(path: string): (segments: readonly string[]) => Params | null {
  const pattern = segmentsOf(path)
  return segments => {
    const params: Record<string, string> = {}
    for (const [index, wanted] of pattern.entries()) {
      if (wanted === '*') return { ...params, '*': segments.slice(index).join('/') }
      const found = segments[index]
      if (isParameter(wanted) && found) params[wanted.slice(1)] = found
      else if (found !== wanted) return null
    }
    return segments.length === pattern.length ? params : null
  }
}

interface Declared {
  readonly methods: readonly string[]
  readonly path: string
}

/** Whether some request would match both routes. */
export function overlaps(a: Declared, b: Declared): boolean {
  if (!a.methods.some(method => b.methods.includes(method))) return false
  const [first, second] = [segmentsOf(a.path), segmentsOf(b.path)]
  for (let index = 0; index < Math.max(first.length, second.length); index += 1) {
    const [one, other] = [first[index], second[index]]
    if (one === '*' || other === '*') return true
    if (one !== other && !(one && other && (isParameter(one) || isParameter(other)))) return false
  }
  return true
}
