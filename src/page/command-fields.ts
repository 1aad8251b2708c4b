// Derives the form fields of a command or question from its schema in `/openapi.json`.

/** The subset of JSON Schema that forms need. */
interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly enum?: readonly unknown[]
  readonly const?: unknown
  readonly description?: string
}

interface CommandSchema {
  readonly title: string
  readonly allOf: readonly Schema[]
}

export interface ApiDocument {
  readonly paths: Readonly<
    Record<
      string,
      {
        readonly post?: {
          readonly requestBody?: {
            readonly content: Readonly<
              Record<string, { readonly schema: Schema & { readonly oneOf?: readonly CommandSchema[] } }>
            >
          }
        }
      }
    >
  >
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

export interface Field {
  readonly name: string
  readonly kind: 'text' | 'number' | 'boolean' | 'choice'
  readonly isRequired: boolean
  readonly choices: readonly string[]
  readonly description: string
}

/** Null if the data must be entered as JSON, because the schema is missing or is not a flat list of simple fields. */
export type Fields = readonly Field[] | null

export interface CommandFields {
  readonly name: string
  readonly fields: Fields
}

/** The form fields of a question to a query. */
export interface QuestionFields {
  readonly query: string
  readonly question: string
  readonly fields: Fields
}

const commandsPath = /^\/v1\/aggregates\/([^/{]+)\/\{id\}\/commands$/

/** Returns the commands by aggregate type. */
export function readCommands({
  paths,
  components,
}: ApiDocument): ReadonlyMap<string, readonly CommandFields[]> {
  return new Map(
    Object.entries(paths).flatMap(([path, { post }]): (readonly [string, readonly CommandFields[]])[] => {
      const type = commandsPath.exec(path)?.[1]
      const commands = post?.requestBody?.content['application/json']?.schema.oneOf
      if (type === undefined) return []
      // A type without schemas accepts any command.
      if (commands === undefined) return [[type, []]]
      const read = commands.map(({ title, allOf }) => {
        const data = allOf.map(({ properties }) => properties?.['data']).find(found => found !== undefined)
        return { name: title, fields: fieldsOf(resolve(data, components)) }
      })
      return [[type, read]]
    }),
  )
}

const resolve = (schema: Schema | undefined, { schemas }: ApiDocument['components']): Schema | undefined => {
  const name = /^#\/components\/schemas\/([^/]+)$/.exec(schema?.$ref ?? '')?.[1]
  return name === undefined ? schema : schemas[name]
}

/** Matches the path of a specific question, but not the generic path with placeholders. */
const questionPath = /^\/v1\/queries\/([^/{]+)\/([^/{]+)$/

export const readQuestions = ({ paths, components }: ApiDocument): readonly QuestionFields[] =>
  Object.entries(paths).flatMap(([path, { post }]) => {
    const [, query, question] = questionPath.exec(path) ?? []
    if (query === undefined || question === undefined) return []
    const schema = resolve(post?.requestBody?.content['application/json']?.schema, components)
    return [{ query, question: decodeURIComponent(question), fields: fieldsOf(schema) }]
  })

/**
 * Reads a question's parameters from the URL as JSON. As in `GET /v1/queries/…`, they are separate or all in
 * `parameters`. Returns null if there are none, which means that nothing was asked yet.
 */
export function parametersOf(fields: Fields, search: URLSearchParams): string | null {
  if (search.size === 0) return null
  const whole = search.get('parameters')
  if (whole !== null && fields?.some(({ name }) => name === 'parameters') !== true) return whole
  return fields === null
    ? JSON.stringify(Object.fromEntries(search))
    : writeData(fields, name => search.get(name))
}

/** The inverse of `parametersOf`. `json` is the user's input if the form has no fields. */
export function queryOfParameters(
  fields: Fields,
  typed: (name: string) => string,
  json: string,
): Readonly<Record<string, string>> {
  if (fields === null) return { parameters: json.trim() || '{}' }
  const filled = fields.map(({ name }) => [name, typed(name)] as const).filter(([, text]) => text !== '')
  return filled.length === 0 ? { parameters: '{}' } : Object.fromEntries(filled)
}

function fieldsOf(schema: Schema | undefined): readonly Field[] | null {
  if (schema?.type !== 'object' || schema.properties === undefined) return null
  const fields = Object.entries(schema.properties).map(([name, property]): Field | null => {
    const kind = kindOf(property)
    if (kind === null) return null
    return {
      name,
      kind,
      isRequired: schema.required?.includes(name) === true,
      choices: (property.enum ?? []).map(String),
      description: property.description ?? '',
    }
  })
  return fields.includes(null) ? null : fields.filter(field => field !== null)
}

function kindOf({ type, enum: choices }: Schema): Field['kind'] | null {
  if (choices !== undefined) return choices.every(choice => typeof choice === 'string') ? 'choice' : null
  if (type === 'string') return 'text'
  if (type === 'boolean') return 'boolean'
  return type === 'number' || type === 'integer' ? 'number' : null
}

/**
 * Serialises the form as JSON. Empty optional fields are omitted. An integer that JavaScript would round is sent
 * verbatim, so that the node reports it.
 */
export function writeData(fields: readonly Field[], typed: (name: string) => string | null): string {
  const members = fields.flatMap(({ name, kind, isRequired }) => {
    const text = typed(name) ?? ''
    if (text === '' && !(isRequired && kind !== 'number')) return []
    const isLarge = /^-?[1-9]\d*$/.test(text) && !Number.isSafeInteger(Number(text))
    const value = kind === 'boolean' ? text !== '' : kind === 'number' && !isLarge ? Number(text) : text
    return [`${JSON.stringify(name)}:${kind === 'number' && isLarge ? text : JSON.stringify(value)}`]
  })
  return `{${members.join(',')}}`
}
