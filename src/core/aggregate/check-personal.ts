// Checks the shape of an aggregate's `personal`, and finds rules that can never apply.
import { hasFields } from '../events/personal-fields.ts'
import { toJsonSchema } from '../json/json-schema.ts'
import type { AnyAggregate } from './definition.ts'
import type { Rule } from './personal-types.ts'

export function checkPersonal(
  definition: object,
  refuse: (field: string, found: unknown, allowed: string) => never,
): void {
  const { personal, subject, events, upcast = {} } = definition as AnyAggregate
  if (personal === undefined) return
  if (!hasFields(personal)) refuse('personal', personal, 'an object with the fields of each event type')
  if (subject === undefined)
    refuse(
      'subject',
      subject,
      'a function (event, aggregateId, state) => subject or undefined, because of `personal`',
    )
  function checkRule(rule: unknown, name: string): void {
    if (hasFields(rule))
      for (const [field, inner] of Object.entries(rule)) checkRule(inner, `${name}.${field}`)
    else if (rule !== 'keep' && typeof rule !== 'function')
      refuse(name, rule, `'keep', a stand-in such as () => 'erased', or an object with a rule for each field`)
  }
  for (const [type, rules] of Object.entries(personal)) {
    if (events?.includes(type) === false && !Object.hasOwn(upcast, type))
      refuse('personal, a key', type, `one of events: ${events.join(', ')}`)
    checkRule(rules, `personal.${type}`)
  }
}

interface UselessRule {
  readonly problem: string
  readonly remedy: string
}

/** Finds a rule whose author expects an erasure that would not happen. */
export function findUselessRule({ personal = {}, eventSchemas }: AnyAggregate): UselessRule | undefined {
  return Object.entries(personal).flatMap(([type, rules]) => {
    const schema = eventSchemas?.[type]
    return uselessIn(rules, `personal.${type}`, [(schema && toJsonSchema(schema)) ?? {}])
  })[0]
}

/** The part of JSON Schema that says which fields a value may have. `{}` allows any value, and `false` none. */
interface Shape {
  readonly type?: string | readonly string[]
  readonly anyOf?: readonly Shape[]
  readonly oneOf?: readonly Shape[]
  readonly items?: Shape | false
  readonly prefixItems?: readonly Shape[]
  readonly properties?: Readonly<Record<string, Shape>>
  readonly patternProperties?: object
  readonly additionalProperties?: Shape | false
}

/** Returns the shapes of the objects that a rule for fields may meet: in each member of a union, and each item of a list. */
function objectsIn(shape: Shape | false): readonly Shape[] {
  if (shape === false) return []
  const { type = 'object', anyOf, oneOf, items = {}, prefixItems = [] } = shape
  const members = anyOf ?? oneOf
  if (members !== undefined) return members.flatMap(objectsIn)
  const inLists = type.includes('array') ? [...prefixItems, items].flatMap(objectsIn) : []
  return type.includes('object') ? [shape, ...inLists] : inLists
}

function uselessIn(rules: Rule | undefined, name: string, shapes: readonly Shape[]): readonly UselessRule[] {
  if (typeof rules !== 'object') return []
  const objects = shapes.flatMap(objectsIn)
  return Object.entries(rules).flatMap(([field, rule]): readonly UselessRule[] => {
    const declared = objects.flatMap(({ properties = {} }) => properties[field] ?? [])
    const isOpen = objects.some(one => one.additionalProperties !== false || one.patternProperties)
    const [outer = '', ...inner] = field.split(/[.[\]*]+/).filter(part => /\D/.test(part))
    // A name with a dot may be that of a field, but hardly beside a field with its first part.
    const isPath = inner.length > 0 && (!isOpen || Object.hasOwn(rules, outer))
    if (declared.length === 0 && isPath) {
      const nested = inner.reduceRight((text, part) => `{ ${part}: ${text}, … }`, '() => …')
      const problem = `${name} has a rule for '${field}', but paths match nothing`
      return [{ problem, remedy: `Nest the rules, as in ${outer}: ${nested}` }]
    }
    if (declared.length === 0 && !isOpen) {
      const problem = `${name} has a rule for ${field}, but the event's schema allows no such field`
      return [{ problem, remedy: 'Correct the name, or remove the rule' }]
    }
    const isAlwaysDeclared = objects.every(
      one => one.properties?.[field] || one.additionalProperties === false,
    )
    return uselessIn(rule, `${name}.${field}`, isAlwaysDeclared ? declared : [{}])
  })
}
