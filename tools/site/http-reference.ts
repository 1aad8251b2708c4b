// Renders the OpenAPI document as Markdown: one page for each group of routes, and one for the schemas.
import { operations } from '../../src/api/operations/operations.ts'
import { createDocument } from '../../src/server/openapi/openapi-document.ts'
import { anchorOf } from './anchor-of.ts'

interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly description?: string
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly oneOf?: readonly Schema[]
  readonly anyOf?: readonly Schema[]
  readonly allOf?: readonly Schema[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema | boolean
  readonly required?: readonly string[]
}

interface Media {
  readonly schema?: Schema
  readonly 'x-itemSchema'?: Schema
  readonly 'x-messages'?: Readonly<Record<string, Schema>>
}

interface Body {
  readonly description?: string
  readonly required?: boolean
  readonly content?: Readonly<Record<string, Media>>
}

interface Route {
  readonly tags: readonly string[]
  readonly summary: string
  readonly description: string
  readonly parameters: readonly { name: string; in: string; description?: string; schema: Schema }[]
  readonly requestBody?: Body
  readonly responses: Readonly<Record<string, Body>>
  readonly 'x-errorCodes': readonly string[]
}

interface OpenApi {
  readonly tags: readonly { readonly name: string; readonly description: string }[]
  readonly paths: Readonly<Record<string, Readonly<Record<string, Route>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

/** Returns the document of a node without application code as JSON, and its pages under `docs/http/`. */
export function httpReference(): { document: string; pages: Map<string, string> } {
  const document = createDocument(Object.keys(operations)) as OpenApi
  const routes = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({ name: `${method.toUpperCase()} ${path}`, route })),
  )
  const pages = new Map<string, string>()
  const overview = [
    '# HTTP reference',
    'The [HTTP guide](../connect/http.md) explains authentication, errors and streams. These pages are generated from <a href="../openapi.json" download>openapi.json</a>. A node serves that document at `/openapi.json`, and adds the commands and questions of your application to it.',
  ]
  for (const { name: group, description } of document.tags) {
    const own = routes.filter(({ route }) => route.tags.includes(group))
    const rows = own.map(({ name, route }) => [`[\`${name}\`](${group}.md#${anchorOf(name)})`, route.summary])
    overview.push(
      `## ${group[0]?.toUpperCase()}${group.slice(1)}`,
      description,
      table(['route', 'purpose'], rows),
    )
    const sections = own.flatMap(({ name, route }) => describeRoute(name, route))
    pages.set(`docs/http/${group}.md`, paragraphs([`# HTTP routes: ${group}`, description, ...sections]))
  }
  const schemas = Object.entries(document.components.schemas)
    .toSorted(([a], [b]) => a.localeCompare(b))
    .flatMap(([name, schema]) => [`## ${name}`, schema.description ?? '', ...describeSchema(schema)])
  pages.set(
    'docs/http/schemas.md',
    paragraphs(['# HTTP schemas', 'Responses may gain fields in later releases.', ...schemas]),
  )
  pages.set('docs/http/README.md', paragraphs(overview))
  return { document: JSON.stringify(document, null, 2), pages }
}

function describeRoute(name: string, route: Route): string[] {
  const { summary, description, parameters, requestBody, responses } = route
  const parameterRows = parameters.map(each => [
    `\`${each.name}\``,
    each.in,
    typeOf(each.schema),
    each.description ?? '',
  ])
  const responseRows = Object.entries(responses)
    .filter(([status]) => /^\d+$/.test(status))
    .map(([status, body]) => [status, describeBody(body), body.description ?? ''])
  const codes = route['x-errorCodes'].map(code => `\`${code}\``).join(', ')
  return [
    `## \`${name}\``,
    `${summary}. ${description}`,
    table(['parameter', 'in', 'type', 'description'], parameterRows),
    requestBody
      ? `Request body${requestBody.required ? '' : ' (optional)'}: ${describeBody(requestBody)}.`
      : '',
    table(['status', 'body', 'description'], responseRows),
    `A failure returns an [Error](schemas.md#error). Its [codes](../reference/errors.md) include ${codes}.`,
  ]
}

function describeBody({ content = {} }: Body): string {
  const forms = Object.entries(content).map(([mediaType, media]) => {
    if (mediaType === 'application/json') return typeOf(media.schema ?? {})
    const messages = Object.entries(media['x-messages'] ?? {}).map(
      ([name, data]) => `\`${name}\` (${typeOf(data)})`,
    )
    if (messages.length > 0) return `\`${mediaType}\` with the events ${messages.join(', ')}`
    return media['x-itemSchema'] ? `\`${mediaType}\` of ${typeOf(media['x-itemSchema'])}` : `\`${mediaType}\``
  })
  return forms.join(' or ') || 'none'
}

function describeSchema(schema: Schema): string[] {
  const rows = fieldsOf(schema, '')
  return [schema.properties ? '' : `Type: ${typeOf(schema)}.`, table(['field', 'type', 'description'], rows)]
}

/** Lists nested fields with their paths, such as `members[].name`. The fields of a union name their variant. */
function fieldsOf(schema: Schema, prefix: string): string[][] {
  if (schema.items) return fieldsOf(schema.items, `${prefix}[]`)
  if (typeof schema.additionalProperties === 'object' && !schema.properties)
    return fieldsOf(schema.additionalProperties, `${prefix}[key]`)
  if (schema.allOf) return schema.allOf.flatMap(part => fieldsOf(part, prefix))
  const variants = (schema.oneOf ?? schema.anyOf ?? [])
    .map(each => fieldsOf(each, prefix))
    .filter(rows => rows.length > 0)
  if (variants.length > 1)
    return variants.flatMap((rows, index) =>
      rows.map(([name, ...rest]) => [`${name} (variant ${index + 1})`, ...rest]),
    )
  if (variants.length === 1) return variants.flat()
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const path = prefix === '' ? name : `${prefix}.${name}`
    const type = `${typeOf(field)}${schema.required?.includes(name) ? '' : ', optional'}`
    return [[`\`${path}\``, type, field.description ?? ''], ...fieldsOf(field, path)]
  })
}

function typeOf(schema: Schema): string {
  const name = schema.$ref?.split('/').at(-1)
  if (name !== undefined) return `[${name}](schemas.md#${anchorOf(name)})`
  const values = schema.enum ?? ('const' in schema ? [schema.const] : undefined)
  if (values) return values.map(value => `\`${JSON.stringify(value)}\``).join(', ')
  const variants = schema.oneOf ?? schema.anyOf
  if (variants) return [...new Set(variants.map(typeOf))].join(' or ')
  if (schema.allOf) return schema.allOf.map(typeOf).join(' and ')
  if (schema.items) return `array of ${typeOf(schema.items)}`
  if (typeof schema.additionalProperties === 'object' && !schema.properties)
    return `map to ${typeOf(schema.additionalProperties)}`
  return [schema.type ?? 'any JSON'].flat().join(' or ')
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return ''
  const escaped = rows.map(cells => cells.map(cell => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')))
  return [head, head.map(() => '---'), ...escaped].map(cells => `| ${cells.join(' | ')} |`).join('\n')
}

const paragraphs = (parts: readonly string[]): string => `${parts.filter(part => part !== '').join('\n\n')}\n`
