// Reads the commands and questions of the running application, with their fields, from the node's OpenAPI document.

import { isSystemType } from '../../core/aggregate/system-types.ts'
import { isGlynError } from '../../core/errors.ts'
import type { Io } from '../io.ts'
import { openControlClient, type TargetFlags } from '../target.ts'

/** A node that takes longer is not worth the wait, because the usage helps too. */
const answerMsMax = 3000

export interface Field {
  readonly name: string
  /** What to write as its value, such as `number` or `open|closed`. */
  readonly kind: string
  /** True if it takes `name=text`, and false if it needs `name:=json`. */
  readonly isText: boolean
  readonly isRequired: boolean
}

/** The fields of each command by aggregate type, or of each question by query. They are undefined if it may take any. */
export type Catalog = ReadonlyMap<string, ReadonlyMap<string, readonly Field[] | undefined>>

interface Schema {
  readonly $ref?: string
  readonly title?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly oneOf?: readonly Schema[]
  readonly allOf?: readonly Schema[]
}

interface Operation {
  readonly requestBody?: { content?: Record<string, { schema?: Schema }> }
  readonly 'x-parameter-names'?: readonly string[]
}

interface ApiDocument {
  readonly paths?: Readonly<Record<string, { post?: Operation }>>
  readonly components?: { readonly schemas?: Readonly<Record<string, Schema>> }
}

const untyped = { kind: 'value', isText: false, isRequired: false }

const pathsOf = {
  commands: /^\/v1\/aggregates\/([^/{]+)\/\{id\}\/commands$/,
  questions: /^\/v1\/queries\/([^/{]+)\/([^/{]+)$/,
}

/** Returns an empty catalog if no node answers. The mesh does not serve the document, so a peer is not asked. */
export async function readCatalog(io: Io, flags: TargetFlags, of: keyof typeof pathsOf): Promise<Catalog> {
  const catalog = new Map<string, Map<string, readonly Field[] | undefined>>()
  const isNodeNamed = flags.dataDir !== undefined || flags.url !== undefined
  if (flags.peer !== undefined || (io.env['GLYN_PEER'] && !isNodeNamed)) return catalog
  const { paths = {}, components } = await fetchDocument(io, flags)
  const resolve = (schema: Schema | undefined): Schema | undefined =>
    schema?.$ref === undefined ? schema : components?.schemas?.[schema.$ref.split('/').at(-1) ?? '']
  for (const [path, { post }] of Object.entries(paths)) {
    const [, owner, question] = pathsOf[of].exec(path) ?? []
    if (owner === undefined || isSystemType(owner)) continue
    const calls = catalog.get(owner) ?? new Map()
    catalog.set(owner, calls)
    const body = post?.requestBody?.content?.['application/json']?.schema
    const named = post?.['x-parameter-names']?.map(name => ({ ...untyped, name }))
    if (question !== undefined) calls.set(decodeURIComponent(question), named ?? fieldsOf(resolve(body)))
    else
      for (const { title, allOf } of body?.oneOf ?? [])
        calls.set(title, fieldsOf(resolve(allOf?.at(-1)?.properties?.['data'])))
  }
  return catalog
}

async function fetchDocument(io: Io, flags: TargetFlags): Promise<ApiDocument> {
  try {
    const client = await openControlClient(io, flags)
    const call = client.call({ method: 'GET', path: '/openapi.json', timeoutMs: answerMsMax })
    return Object(await call.finally(() => client.close()))
  } catch (error) {
    // The corrected call reports what is wrong with the node or the access token.
    if (isGlynError(error)) return {}
    throw error
  }
}

const fieldsOf = (schema: Schema | undefined): readonly Field[] | undefined =>
  schema?.properties &&
  Object.entries(schema.properties).map(([name, { type, enum: choices }]) => ({
    name,
    kind: choices?.join('|') ?? (type === 'string' ? 'text' : [type ?? 'json'].flat().join('|')),
    isText: [type].flat().includes('string'),
    isRequired: schema.required?.includes(name) === true,
  }))
