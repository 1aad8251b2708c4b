// The public types accept correct programs and refuse wrong ones. The other files in this folder are those programs.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { sharedInstallation } from '../manual/support/installation.ts'
import { directoryOf } from '../support/directory-of.ts'
import { copyPublishedTypes } from '../support/published-types.ts'
import { checkout } from '../support/test-files.ts'

t.setTimeout(360_000)

const folder = directoryOf(t)
const paths = copyPublishedTypes(await sharedInstallation(), join(folder, 'published'))

function compile(directory: string) {
  const project = join(folder, 'tsconfig.json')
  const compilerOptions = { paths, rootDir: checkout }
  writeFileSync(project, JSON.stringify({ extends: join(directory, 'tsconfig.json'), compilerOptions }))
  const compiler = join(checkout, 'node_modules/typescript/bin/tsc')
  const { status, stdout, stderr } = spawnSync(process.execPath, [compiler, '-p', project], {
    encoding: 'utf8',
  })
  return { status, stdout, stderr }
}

t.test(
  'the programs compile, and each line with @ts-expect-error is refused',
  { timeout: 120_000 },
  async t => {
    t.strictSame(compile(import.meta.dirname), { status: 0, stdout: '', stderr: '' })
  },
)

t.test('the React hooks have the types of their definitions', { timeout: 120_000 }, async t => {
  t.strictSame(compile(join(import.meta.dirname, 'react')), { status: 0, stdout: '', stderr: '' })
})

t.test('the error for a function above `handle` says what to move', { timeout: 120_000 }, async t => {
  const fields = {
    handle: "handle: (_state, { data }) => ({ type: 'Registered', data })",
    apply: 'apply: (_state, event) => event.data.name',
    subject: "subject: (event, id) => (event.type === 'Registered' ? id : undefined)",
    forgotten: "forgotten: (state, type) => (type === 'Registered' ? '' : state)",
  }
  const programs = {
    'apply.ts': [fields.apply, fields.handle],
    'subject.ts': [fields.subject, fields.handle, fields.apply],
    'forgotten.ts': [fields.forgotten, fields.handle, fields.apply],
  }
  const directory = directoryOf(t)
  for (const [file, order] of Object.entries(programs))
    writeFileSync(
      join(directory, file),
      `import { z } from 'zod'
      import { defineAggregate } from 'glyn-node'
      const commands = { Register: z.object({ name: z.string() }) }
      defineAggregate({ type: 'customer', emptyState: '', commands, ${order.join(', ')} })`,
    )
  const project = { extends: join(checkout, 'tsconfig.json'), include: [], files: Object.keys(programs) }
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(project))

  const errors = compile(directory)
    .stdout.trim()
    .split(/\n(?=\S)/)
  for (const file of Object.keys(programs))
    t.match(
      errors.find(error => error.includes(file)) ?? errors.join(),
      /move `apply`, `subject` and `forgotten` below `handle`/,
      file,
    )
})

t.test('the error of a mistake in the short form names that mistake', { timeout: 120_000 }, async t => {
  const handle = "handle: (_state, { data }) => ({ type: 'Deposited', data })"
  const apply = 'apply: (state, { data }) => state + data.cents'
  const mistakes = {
    type: [handle.replace('Deposited', 'Depsoited'), apply, /'"Depsoited"' is not assignable/],
    data: [
      handle.replace("', data", "', data: { cents: 'five' }"),
      apply,
      /'string' is not assignable to type 'number'/,
    ],
    field: [handle, apply.replace('cents', 'cent'), /Property 'cent' does not exist/],
    state: [handle, "apply: () => 'five'", /'string' is not assignable to type 'number'/],
  } as const
  const directory = directoryOf(t)
  const files = Object.entries(mistakes).map(([mistake, [handle, apply]]) => {
    writeFileSync(
      join(directory, `wrong-${mistake}.ts`),
      `import { z } from 'zod'
      import { defineAggregate } from 'glyn-node'
      const money = z.object({ cents: z.int() })
      defineAggregate({ type: 'account', emptyState: 0, commands: { Deposit: money }, events: { Deposited: money },
      ${handle},
      ${apply} })`,
    )
    return `wrong-${mistake}.ts`
  })
  const project = { extends: join(checkout, 'tsconfig.json'), include: [], files }
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(project))

  const errors = compile(directory).stdout.split(/\n(?=\S)/)
  for (const [mistake, [, , expected]] of Object.entries(mistakes))
    t.match(errors.filter(error => error.includes(`wrong-${mistake}.ts`)).join('\n'), expected, mistake)
})

t.test('a mistake in `personal` gives one error, on its line', { timeout: 120_000 }, async t => {
  const declarations = {
    schemas: 'events: { Opened: z.object({ title: z.string(), level: z.int() }) },',
    list: "events: ['Opened'],",
    inferred: '',
  }
  const directory = directoryOf(t)
  const files = Object.entries(declarations).map(([name, events]) => {
    writeFileSync(
      join(directory, `${name}.ts`),
      `import { z } from 'zod'
      import { type CodeOf, defineAggregate, type EventOf, reject } from 'glyn-node'
      const ticket = defineAggregate({ type: 'ticket', emptyState: 0, ${events}
        commands: { Open: z.object({ title: z.string() }) },
        handle: (level, { data }) => level > 3 ? reject('busy', '') : { type: 'Opened', data: { ...data, level } },
        apply: (_state, event) => event.data.level,
        subject: (_event, id) => id,
        personal: { Opened: { title: () => '' } } })
      export const titleOf = (event: EventOf<typeof ticket>): string => event.data.title
      export const code: CodeOf<typeof ticket> = 'busy'`,
    )
    return `${name}.ts`
  })
  const project = { extends: join(checkout, 'tsconfig.json'), include: [], files }
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(project))

  const { stdout } = compile(directory)
  t.strictSame(stdout.match(/\w+\.ts\(\d+/g), ['inferred.ts(8', 'list.ts(8', 'schemas.ts(8'])
  t.equal(stdout.match(/Property 'level' is missing/g)?.length, 3)
})
