// Hashes the code of a definition, so that members can compare what they run. No hash depends on the directory of the
// files. The hashes never discard a snapshot or a read model.
import { createHash } from 'node:crypto'

/** The code of one aggregate, query, handler or process manager. */
export interface DefinitionCode {
  readonly kind: 'aggregate' | 'query' | 'handler' | 'process'
  /** The original name, which identifies a renamed definition on all members. */
  readonly name: string
  /** Null while its file is loading. */
  readonly hash: string | null
}

/**
 * Hashes a definition that was passed in code: its settings and the source text of its functions. What those functions
 * call or capture is not covered, and of a class instance, such as a schema, only the class counts.
 */
export function hashOfDefinition(definition: unknown): string {
  const hash = createHash('sha256')
  const visited = new Set<object>()

  function add(value: unknown): void {
    if (typeof value !== 'object' || value === null) hash.update(`${String(value)}\n`)
    else if (!visited.has(value)) addObject(value)
  }

  function addObject(object: object): void {
    visited.add(object)
    const isPlain = Array.isArray(object) || [null, Object.prototype].includes(Object.getPrototypeOf(object))
    if (!isPlain) add(object.constructor)
    if (!isPlain && object !== definition) return
    for (const [key, value] of Object.entries(object)) {
      add(key)
      add(value)
    }
  }

  add(definition)
  return hash.digest('hex')
}
