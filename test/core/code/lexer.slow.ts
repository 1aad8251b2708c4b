// The lexer must find the same strings, templates and regular expressions as a real parser. If it misreads one, it takes code for
// text, and a changed file then rebuilds nothing.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the strings are source code
import { deepStrictEqual } from 'node:assert'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseSync } from '@swc/core'
import * as fc from 'fast-check'
import t from 'tap'
import { tokensOf } from '../../../src/core/code/source-tokens.ts'
import { scanModule } from '../../../src/plugin/scan-module.ts'
import { property } from '../../properties/property.ts'

t.setTimeout(300_000)

function parse(source: string, tsx: boolean) {
  const found = []
  const imports = []
  function walk(node): void {
    const start = node.span?.start
    if (node.type === 'StringLiteral' || node.type === 'TemplateElement') found.push([start, node.raw])
    if (node.type === 'RegExpLiteral') found.push([start, `/${node.pattern}/${node.flags}`])
    if (node.source?.type === 'StringLiteral' && !node.typeOnly) imports.push(node.source.value)
    for (const child of Object.values(node)) if (typeof child === 'object' && child !== null) walk(child)
  }
  walk(parseSync(source, { syntax: 'typescript', tsx, target: 'esnext' }))
  return { literals: found.sort(([a], [b]) => a - b).map(([, text]) => text), imports }
}

function lex(source: string, file: string) {
  const literals = tokensOf(source, file).flatMap(token => {
    if (/^[`}]./s.test(token)) return token.slice(1, token.endsWith('`') ? -1 : -2)
    return /^['"]|^\/../.test(token) ? token : []
  })
  const { imports } = scanModule({ file, hash: source, source: Buffer.from(source) })
  return { literals, imports: imports.filter(({ isLazy }) => !isLazy).map(({ specifier }) => specifier) }
}

t.test('the files of this repository', async t => {
  const cwd = join(import.meta.dirname, '../../..')
  const files = globSync('{src,config,examples}/**/*.{ts,tsx}', {
    cwd,
    exclude: path => path.endsWith('node_modules'),
  })
  t.ok(files.length > 500 && files.some(file => file.endsWith('.tsx')))
  for (const file of files) {
    const source = readFileSync(join(cwd, file), 'utf8')
    deepStrictEqual({ file, ...lex(source, file) }, { file, ...parse(source, file.endsWith('x')) })
  }
})

/** Each `@` stands for an expression, and each `§` for statements. */
const values = [
  ...['a', 'of', '1.', '.5e-3', 'a.return', 'a?.if(b)', 'a[0]', 'a!', 'a.b()!!', 'a++', 'größe'],
  ...[`'it\\'s /* \`'`, `"</T> // {"`, `'a.sql'`, '`\\` \\${ $ } //`', '/[/`\'"]\\/*/gu', '/=`/', '/ `/'],
]
const expressions = [
  ...[
    '@ / @',
    '@/@',
    '(@)! / 100',
    '(@)!/(@)',
    '! @',
    'typeof @',
    '(a < @)',
    '(a > /`/.lastIndex)',
    '(a /= @)',
  ],
  ...['`${@} / ${@}`', '`${{ a: @ }.a / 2}`', '[@, ...@]', 'f<T>(@)', '(a ? @ : @)', '(a /* ` */ / @)'],
  ...['(a as B<"c"> / @)', '(a as B<C<D>> / @)', '(a as B<C>/100)', '(a as number & { b: 1 } / @)'],
  ...['(a satisfies B[] / @)', '(<T,>(a: T) => @)', '(<T extends U>(a: T): T => { § })', '(() => @)'],
]
const onlyInTs = ['(<T>@)', '(<T>(a: T) => @)', '(<any>{ a: @ })']
const onlyInTsx = [
  ...["(<p>it's ` // {@}</p>)", '(<a.b c="\\" d={@} {...@} />)', '(<>/* <b>"</b> = {/* ` */}</>)'],
  ...["(<List<Row> data-a='`' /* ' */ b={<i>`</i>}>\n`{@}</List>)", '(<br/> / @)'],
]
const statements = [
  ...['a = @;', 'if (@) /`/.test(a);', 'if (@) !/`/.test(a); else /`/.test(a);', '{ § } /`/.test(a);'],
  ...['a = b\n!/`/.test(a);', 'a = b\n++/`/.lastIndex;', 'for (const a of /`/.exec(@)) { § }', "// it's `\n"],
  ...[
    'async function f(): Promise<void> { for await (a of @) /`/.test(a); return!/`/.test(@) }\n/`/.test(a);',
  ],
  ...['type F = <T>(a: T) => `a${T}`;', 'interface I { <T>(a: T): T }', 'class C<T> { a!: T; #b = @ }'],
]

function programs(tsx: boolean) {
  const { block } = fc.letrec(tie => {
    const fill = (form: string) =>
      fc
        .tuple(
          ...form
            .split(/([@§])/)
            .map(part => ({ '@': tie('value'), '§': tie('block') })[part] ?? fc.constant(part)),
        )
        // Two slashes in a row would begin a comment.
        .map(parts =>
          parts.reduce((text, part) => text + (text.endsWith('/') && part.startsWith('/') ? ' ' : '') + part),
        )
    const compound = fc.oneof(...[...expressions, ...(tsx ? onlyInTsx : onlyInTs)].map(fill))
    const nesting = { maxDepth: 5, depthIdentifier: 'code' }
    return {
      value: fc.oneof(nesting, fc.constantFrom(...values), { arbitrary: compound, weight: 4 }),
      block: fc.oneof(nesting, fc.constant(''), { arbitrary: fc.oneof(...statements.map(fill)), weight: 9 }),
    }
  })
  return fc
    .array(block, { minLength: 1, maxLength: 4 })
    .map(blocks => `${blocks.join('\n')}\nimport './last.ts'`)
}

for (const tsx of [false, true])
  property(
    t,
    `generated ${tsx ? 'TSX' : 'TypeScript'}`,
    programs(tsx),
    source => deepStrictEqual(lex(source, tsx ? 'a.tsx' : 'a.ts'), parse(source, tsx)),
    {
      runs: 1000,
    },
  )

t.test('long and deeply nested code neither overflows a stack nor takes exponential time', async t => {
  for (const code of [
    `'${'a\\"'.repeat(5e6)}'`,
    `[${'<T>a, '.repeat(20_000)}]`,
    `${'<T>{ a: '.repeat(100)}1${' }'.repeat(100)}`,
    `${'<p>{'.repeat(100)}1${'}</p>'.repeat(100)}`,
  ])
    t.equal(tokensOf(`x = ${code}; 'last'`).at(-1), `'last'`)
})
