// The dashboard sends what its forms show, once, and states nothing false. Chromium reaches the nodes through a proxy's path
// prefix. With SCREENSHOTS=<folder> it saves pictures.
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, request as forward } from 'node:http'
import { dirname, join } from 'node:path'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { askInWords, createWorkplace, eventually, type RealNode, settled } from '../e2e/real-node.ts'
import { httpToken } from '../support/http-token.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { inspectPage } from './inspect-page.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(900_000)
const soonMs = 60_000
const workplace = createWorkplace()
t.teardown(() => workplace.close())
const config = join(workplace.folder, 'config')
/** While this file exists, the question `fragile` and the handler `strict` throw. */
const bug = join(workplace.folder, 'bug')
for (const [file, code] of Object.entries({
  'aggregates/note.ts': `defineAggregate({
    type: 'note',
    emptyState: {},
    commands: {
      Write: z.object({ text: z.string(), isPublic: z.boolean().default(true), isUrgent: z.boolean().optional() }),
      Tag: z.object({ tags: z.array(z.string()), by: z.string() }),
    },
    handle: (_, { type, data }) => ({ type: type === 'Write' ? 'Written' : 'Tagged', data }),
    apply(_, { data }) {
      if (data.text === 'poison' && existsSync(${JSON.stringify(bug)})) throw new Error('apply is broken')
      return data
    },
  })`,
  'queries/notify.ts': 'function notify() {}',
  'handlers/strict.ts': `defineHandler({
    name: 'strict',
    filter: { eventTypes: ['Tagged'] },
    onError: 'stop',
    handle() { if (existsSync(${JSON.stringify(bug)})) throw new Error('no such mailbox') },
  })`,
  'processes/remind.ts': `defineProcess({
    name: 'remind',
    filter: { eventTypes: ['Tagged'] },
    correlate: ({ aggregate }) => aggregate.id,
    emptyState: {},
    react: () => [],
  })`,
  'queries/notes.ts': `defineQuery({
    name: 'notes',
    filter: { eventTypes: ['Written'] },
    init: db => db.exec('create table if not exists notes (id text)'),
    handle(id, events, { db }) { for (const _ of events) db.prepare('insert into notes values (?)').run(id) },
    answer: {
      echo: {
        parameters: z.object({ size: z.enum(['s', 'm', 'l']), archived: z.boolean().default(true), limit: z.number().optional() }),
        answer: (_, parameters) => parameters,
      },
      fragile(db) {
        if (existsSync(${JSON.stringify(bug)})) throw new Error('the question is broken')
        return db.prepare("select count(*) as notes from notes where id = 'watched'").get()
      },
    },
  })`,
  'handlers/mail.ts': `defineHandler({
    name: 'mail',
    filter: { eventTypes: ['Tagged'] },
    onError: 'retry',
    handle({ data }) { if (data.by === 'nobody') throw new Error('there is no such user') },
  })`,
})) {
  mkdirSync(dirname(join(config, file)), { recursive: true })
  const imports = `import { existsSync } from 'node:fs'
    import { defineAggregate, defineHandler, defineProcess, defineQuery } from 'glyn-node'
    import { z } from 'glyn-node/zod'`
  writeFileSync(join(config, file), `${imports}\nexport default ${code}`)
}

/** Returns the address of the node's dashboard below a path prefix. */
async function serveBelowPrefix(t: Test, node: RealNode): Promise<string> {
  const proxy = createServer((request, response) => {
    const { url, method, headers } = request
    if (!url.startsWith('/tools/glyn/')) return response.writeHead(404).end()
    const sent = forward(node.ready.http + url.replace('/tools/glyn', ''), { method, headers }, answer =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    )
    response.on('close', () => sent.destroy())
    return request.pipe(sent.on('error', () => response.destroy()))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close().closeAllConnections())
  return `http://127.0.0.1:${proxy.address().port}/tools/glyn/`
}

const flags = ['--config', config, '--http', '127.0.0.1:0']
const [first, browser] = await Promise.all([
  workplace.start('node-1', [...flags, '--partitions', '32']),
  startBrowser(t),
])
const url = await serveBelowPrefix(t, first)
const client = createControlClient({ socketPath: first.ready.control })
t.teardown(() => client.close())
const write = (id: string) =>
  client.execute('note', id, { type: 'Write', data: { text: 'a' } }, { timeoutMs: soonMs })
const dataOf = async (id: string, from = client) =>
  (await from.loadEvents('note', id, { timeoutMs: soonMs })).map(({ data }) => data)

const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, timezoneId: 'Asia/Tokyo' })
context.setDefaultTimeout(soonMs)
const pageErrors: string[] = []
context.on('weberror', error => pageErrors.push(error.error().message))

async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel('Access token').fill(token)
  await button(page, 'Sign in').click()
}

/** Each tab has its own token. */
async function open(
  t: Test,
  route: string,
  { token = httpToken, site = url, within = context } = {},
): Promise<Page> {
  const page = await within.newPage()
  t.teardown(async () => {
    const folder = process.env['SCREENSHOTS']
    if (folder)
      await page.screenshot({ path: join(folder, `${t.name.replace(/\W+/g, '-').slice(0, 40)}.png`) })
    await page.close()
  })
  await page.goto(`${site}#/${route}`)
  await signIn(page, token)
  return page
}

const go = (page: Page, route: string) => page.evaluate(route => location.assign(`#/${route}`), route)
const button = (page: Page, name: string) => page.getByRole('button', { name })
const see = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor()
const textOf = (page: Page) => page.getByRole('main').textContent()
const views = (page: Page) => page.getByRole('navigation').getByRole('link').allTextContents()
const sequences = async (page: Page) =>
  (await page.locator('.events summary .dim').allTextContents()).map(text => Number(text.slice(1)))
const countDown = (from: number, to: number) => Array.from({ length: from - to + 1 }, (_, at) => from - at)

async function sendNote(page: Page, text: string): Promise<void> {
  await page.getByLabel('text').fill(text)
  await button(page, 'Send').click()
}

/** The second click arrives after the answer to the first, as it does with a fast node. */
async function doubleClick(page: Page, name: string, answer: string): Promise<void> {
  await button(page, name).click()
  await see(page, answer)
  await page.mouse.down({ clickCount: 2 })
  await page.mouse.up({ clickCount: 2 })
}

t.test('a double click and a held key send one command, and a later click sends another', async t => {
  const page = await open(t, 'aggregates/note/double')
  await page.getByLabel('text').fill('one')
  await doubleClick(page, 'Send', 'Accepted: 1 event, Written.')
  await page.getByLabel('text').fill('two')
  await page.keyboard.down('Enter')
  await see(page, /"text": "two"/)
  await page.keyboard.down('Enter')
  await page.keyboard.up('Enter')
  await sendNote(page, 'three')
  await see(page, /"text": "three"/)
  await button(page, 'Send').click()
  await see(page, '#4')
  t.match(await dataOf('double'), [{ text: 'one' }, { text: 'two' }, { text: 'three' }, { text: 'three' }])
})

t.test('two presses of Enter send one command, and every form keeps the focus', async t => {
  const within = await browser.newContext()
  t.teardown(() => within.close())
  within.setDefaultTimeout(soonMs)
  const page = await open(t, 'aggregates/note/keys', { within })
  const focused = () => page.evaluate('document.activeElement.name || document.activeElement.textContent')
  await page.getByLabel('text').fill('one')
  for (const [timeMs, shown] of [
    [0, '#1'],
    [120, '#1'],
    [1000, '#2'],
  ] as const) {
    await within.clock.setFixedTime(Date.UTC(2030, 0) + timeMs)
    await (timeMs < 1000 ? page.keyboard.press('Enter') : button(page, 'Send').press('Enter'))
    await Promise.all([see(page, shown), see(page, 'Accepted')])
  }
  t.same([(await dataOf('keys')).length, await focused()], [2, 'Send'])

  for (const [route, label, text, shown, name] of [
    ['aggregates/note/keys', 'Id', 'other', 'note/other', 'id'],
    ['events', 'Aggregate id', 'keys', 'Enter the aggregate type too', 'aggregateId'],
    ['questions/notes/echo?size=s', 'limit', '77', '77', /limit/],
    ['map', 'Find an id', ' keys ', 'The story of note/keys', 'text'],
  ] as const) {
    await go(page, route)
    await page.getByLabel(new RegExp(`^${label}`)).fill(text)
    await page.keyboard.press('Enter')
    await see(page, shown)
    t.match(await focused(), name, `#/${route}`)
  }
})

t.test('every id opens, and a long one fits on a phone', async t => {
  const page = await open(t, 'aggregates')
  for (const id of ['.', '..', ' a']) {
    await client.execute('note', id, { type: 'Write', data: { text: `(${id})` } })
    // The only type becomes the default when it arrives, which must not happen while the field is being filled.
    await page.locator('#types option').first().waitFor({ state: 'attached' })
    await page.getByRole('combobox', { name: 'Type' }).fill('note')
    await page.getByLabel('Id', { exact: true }).fill(id)
    await button(page, 'Find').click()
    await see(page, `"text": "(${id})"`)
    await sendNote(page, 'second')
    await see(page, '#2')
    t.equal((await dataOf(id)).length, 2, JSON.stringify(id))
    await page.getByRole('searchbox').fill(id)
    await page.keyboard.press('Enter')
    await page.locator(`a[href="#/story/${encodeURIComponent(`note/${id}`)}"]`).click()
    await see(page, 'Written')
    await go(page, 'aggregates')
  }
  await go(page, 'aggregates/note/keys%20')
  await see(page, 'Did you mean note/keys?')

  const long = 'W'.repeat(200)
  await write(long)
  await page.setViewportSize({ width: 360, height: 740 })
  for (const [route, shown] of Object.entries({
    [`aggregates/note/${long}`]: '#1',
    [`story/note%2F${long}`]: 'Written',
    [`find/${long}`]: 'The story of',
    [`events/note/${long}/1`]: 'Metadata',
    [`processing/handler/${long}`]: 'has no handler',
    [`events?aggregateType=note&aggregateId=${long}`]: '#1',
    [`questions/notes/${long}`]: 'has no question',
  })) {
    await go(page, route)
    await see(page, shown)
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, route.slice(0, 20))
  }
})

t.test('a sign-in link works with any token, also in an open tab, and leaves the address bar', async t => {
  const page = await open(t, '', { token: 'wrong' })
  await see(page, 'Invalid access token')
  await page.goto(`${url}#token=${httpToken}`)
  await page.getByRole('heading', { name: 'Members' }).waitFor()
  t.equal(page.url(), url)
  await page.goto('about:blank')
  const request = page.waitForRequest('**/v1/access')
  await page.goto(`${url}#token=a-b.c%2Bd=`)
  t.equal((await request).headers()['authorization'], 'Bearer a-b.c+d=')
  t.equal(page.url(), url)
})

t.test('after a lost response, a reload and another command, the repeat has no second effect', async t => {
  const page = await open(t, 'aggregates/note/lost')
  async function tag(json: string): Promise<void> {
    await page.getByRole('combobox', { name: 'Command' }).selectOption('Tag')
    await page.getByLabel('Data, as JSON').fill(json)
    await button(page, 'Send').click()
  }
  await page.route('**/commands', route => route.fetch().then(() => route.abort()), { times: 1 })
  await tag('{"tags":["a"],"by":"ann"}')
  await see(page, 'it takes effect only once')
  await page.reload()
  await sendNote(page, 'between')
  await see(page, 'Accepted: 1 event, Written.')
  await tag('{ "by": "ann", "tags": ["a"] }')
  await see(page, 'The earlier attempt had taken effect, and was not repeated.')
  t.match(await dataOf('lost'), [{ by: 'ann' }, { text: 'between' }])
})

t.test('an outcome that arrives while another view is open is still unknown to the user', async t => {
  const page = await open(t, 'aggregates/note/left')
  const { promise: hasLeft, resolve: leave } = Promise.withResolvers<void>()
  await page.route('**/commands', route => hasLeft.then(() => route.continue()), { times: 1 })
  await sendNote(page, 'once')
  await go(page, 'events?aggregateType=note&aggregateId=left')
  await see(page, 'None yet')
  leave()
  await see(page, 'Written')
  await go(page, 'aggregates/note/left')
  await sendNote(page, 'once')
  await see(page, 'Accepted')
  t.equal((await dataOf('left')).length, 1)
})

t.test('a command has the booleans that its form shows', async t => {
  const page = await open(t, 'aggregates/note/booleans')
  t.ok(await page.getByLabel('isPublic').isChecked(), 'the box shows the default')
  await sendNote(page, 'a')
  await see(page, '#1')
  await page.getByLabel('isPublic').uncheck()
  await page.getByLabel('isUrgent').selectOption('false')
  await sendNote(page, 'b')
  await see(page, '#2')
  t.strictSame(await dataOf('booleans'), [
    { text: 'a', isPublic: true },
    { text: 'b', isPublic: false, isUrgent: false },
  ])
})

t.test('the form of a question shows what was asked, also from a link', async t => {
  const page = await open(t, 'questions/notes/echo')
  const answered = (name: string) => page.getByRole('row', { name, exact: true }).waitFor()
  const shown = async () => [
    await page.getByLabel('size').inputValue(),
    await page.getByLabel('archived').isChecked(),
  ]
  await page.getByLabel('size').selectOption('l')
  await button(page, 'Ask').click()
  await answered('l true')
  t.same(await shown(), ['l', true])
  await page.getByLabel('archived').uncheck()
  await button(page, 'Ask').click()
  await answered('l false')

  await go(page, 'questions/notes/echo?size=m&archived=false')
  await answered('m false')
  t.same(await shown(), ['m', false])
  await go(page, 'questions/notes/echo?size=xl')
  await page.getByRole('alert').waitFor()
  t.equal(await page.getByLabel('Parameters, as JSON').inputValue(), '{"size":"xl"}')
  await go(page, 'questions/notes/echo?size=s&limit=12345678901234567890')
  await page.getByRole('alert').getByText('12345678901234567890').waitFor()
  t.equal(await page.getByRole('table').count(), 0, 'a number is not rounded')
})

t.test('a watched question recovers from an error, and says when its query is paused', async t => {
  const page = await open(t, 'questions/notes/fragile?parameters={}')
  await see(page, 'This answer is live.')
  writeFileSync(bug, '')
  await write('watched')
  await see(page, 'the question is broken')
  t.match(await textOf(page), 'This answer is not live.')
  rmSync(bug)
  await see(page, 'This answer is live.')
  t.same([await page.getByRole('cell').textContent(), await page.getByRole('alert').count()], ['1', 0])
  await client.queries.pause('notes')
  await see(page, 'This answer is not live: its query is in the state "paused".')
  await client.queries.resume('notes')
  await see(page, 'This answer is live.')
})

t.test('the events of an open aggregate have no gap after 300 commands', async t => {
  await write('busy')
  const page = await open(t, 'aggregates/note/busy')
  await see(page, '#1')
  const { promise: isWritten, resolve } = Promise.withResolvers<void>()
  await page.route('**/aggregates/note/busy', route => isWritten.then(() => route.continue()))
  await Promise.all(Array.from({ length: 300 }, () => write('busy')))
  resolve()
  await see(page, '#301')
  t.same(await sequences(page), countDown(301, 182))
  for (const oldest of ['#82', /^#1$/]) {
    await button(page, 'Show older events').click()
    await see(page, oldest)
  }
  t.same(await sequences(page), countDown(301, 1))
  t.equal(await button(page, 'Show older events').count(), 0)
})

t.test('the latest events have no gap if all of them are in one of many partitions', async t => {
  await write('quiet')
  await Promise.all(Array.from({ length: 60 }, () => write('burst')))
  const page = await open(t, 'events')
  await eventually(async () => (await sequences(page)).includes(60), 'the newest event is shown')
  t.same((await sequences(page)).slice(0, 40), countDown(60, 21))

  const { token } = await client.tokens.create('old', { may: ['load', 'events note/burst'] })
  const { partition } = await client.explain('note', 'burst')
  let neighbour = 0
  while ((await client.explain('note', `b${neighbour}`)).partition !== partition) neighbour += 1
  await Promise.all(Array.from({ length: 60 }, () => write(`b${neighbour}`)))
  const overview = await open(t, 'aggregates', { token })
  t.equal(await overview.getByText(/^(None|There are none)/).textContent(), 'None recently.')
})

t.test('a filter finds the old events of an aggregate, and an incomplete list says so', async t => {
  const { position } = await client.loadAggregate('note', 'lost')
  let neighbour = 0
  while ((await client.explain('note', `n${neighbour}`)).partition !== position.partition) neighbour += 1
  for (let sent = 0; sent < 1700; sent += 100)
    await Promise.all(Array.from({ length: 100 }, () => write(`n${neighbour}`)))
  const older = 'This list may be incomplete.'
  const page = await open(t, 'events?aggregateType=note&aggregateId=lost')
  await see(page, '#2')
  t.same(await sequences(page), [2, 1])
  t.notMatch(await textOf(page), older)
  await go(page, `events?aggregateType=note&aggregateId=n${neighbour}`)
  await see(page, '#1700')
  t.match(await textOf(page), older)
  await go(page, 'events?eventType=Tagged')
  await see(page, 'None recently.')
  t.match(await textOf(page), older)

  await go(page, 'events?aggregateId=lost')
  await see(page, 'Enter the aggregate type too')
  t.equal(await page.getByRole('alert').count(), 0)
  await page.getByRole('link', { name: 'search all types for this id' }).click()
  await see(page, 'The story of note/lost')
})

t.test('a search lists 31 ids with a prefix, and says when there may be more', async t => {
  await Promise.all(Array.from({ length: 31 }, (_, at) => [write(`p-a${at}`), write(`p-b${at}`)]).flat())
  const page = await open(t, 'find/p-a')
  await see(page, 'The story of')
  t.equal(await page.getByText('The story of').count(), 31)
  t.notMatch(await textOf(page), 'more results')
  await go(page, 'find/p-')
  await see(page, 'There may be more results.')
  t.equal(await page.getByText('The story of').count(), 50)
})

t.test('a restricted token gets the views and forms that it may use', async t => {
  let tokens = 0
  const openWith = async (route: string, ...may: string[]) =>
    open(t, route, { token: (await client.tokens.create(`token-${++tokens}`, { may })).token })

  const clerk = await openWith('', 'load', 'events', 'execute note/* Write')
  await see(clerk, 'Written')
  t.same(await views(clerk), ['Aggregates', 'Events'])
  t.notMatch(await textOf(clerk), /no events|none/)
  await go(clerk, 'aggregates/note/lost')
  await clerk.getByLabel('text').waitFor()
  t.same(await clerk.getByRole('combobox', { name: 'Command' }).getByRole('option').allTextContents(), [
    'Write',
  ])

  const sender = await openWith('aggregates/note/own', 'execute note/own')
  await sendNote(sender, 'without load')
  await see(sender, 'Accepted')
  await go(sender, 'aggregates/note/other')
  await see(sender, 'note/other')
  t.equal(await button(sender, 'Send').count(), 0)

  const asker = await openWith('', 'query notes')
  await asker.getByRole('link', { name: 'echo' }).click()
  await button(asker, 'Ask').click()
  await see(asker, 'This answer is updated while its query runs.')
  t.same(await views(asker), ['Questions'])
  for (const page of [clerk, sender, asker]) t.equal(await page.getByRole('alert').count(), 0)
  await go(asker, 'speed')
  await see(asker, 'This view needs the permission status.')
})

t.test('a token with a curly quote is invalid, and spaces around a token do not count', async t => {
  const page = await open(t, '', { token: `“${httpToken}”` })
  await see(page, 'Invalid access token')
  await signIn(page, `  ${httpToken} `)
  await t.resolves(page.getByRole('heading', { name: 'Members' }).waitFor())
})

t.test('while the node is stuck no view claims to be live, and each recovers afterwards', async t => {
  const within = await browser.newContext()
  t.teardown(() => within.close())
  within.setDefaultTimeout(soonMs)
  await within.clock.install()
  const { token } = await client.tokens.create('reader', { may: ['events'] })
  await write('stuck')
  const events = await open(t, 'events?aggregateType=note&aggregateId=stuck', { token, within })
  const answer = await open(t, 'questions/notes/echo?size=s', { within })
  await Promise.all([see(events, '#1'), see(answer, 'This answer is live.')])
  const verdict = (page: Page) => page.getByRole('banner').textContent()
  const passUntilSilent = (page: Page) =>
    eventually(async () => {
      await within.clock.fastForward(4000)
      return (await verdict(page)).includes('has exited or is stuck')
    }, 'the header reports the node')

  first.process.kill('SIGSTOP')
  try {
    await passUntilSilent(answer)
    t.match(await textOf(answer), 'This answer is waiting for the node.')
    await passUntilSilent(events)
    t.match(await events.getByRole('alert').allTextContents(), [/respond/], 'the stream has a deadline')
  } finally {
    first.process.kill('SIGCONT')
  }
  await write('stuck')
  await Promise.all([see(events, '#2'), see(answer, 'This answer is live.')])
  // The page of a responding node polls the token's permissions only once a minute.
  await events.getByText('Limited access').waitFor({ timeout: 30_000 })
  t.equal(await events.getByRole('alert').count(), 0)
})

t.test('a finished rebuild is not shown as running, and a verification has the local time', async t => {
  const page = await open(t, 'processing/query/notes')
  await doubleClick(page, 'Pause notes', 'Paused.')
  await button(page, 'Resume notes').click()
  await see(page, 'Resumed.')
  await button(page, 'Rebuild notes').click()
  await see(page, 'Rebuild requested.')
  // A query cannot be verified until its rebuild has ended.
  const verify = () => askInWords(['queries', 'verify', 'notes', '--data-dir', first.dataDir])
  await eventually(async () => (await verify()).includes('equal'), 'it is rebuilt and verified')
  await see(page, /Verified [\d :-]+ \+09:00: equal/)
  t.notMatch(await textOf(page), /Rebuilding|UTC/)
})

t.test('a deleted aggregate, an unknown handler and an unknown view say what they are', async t => {
  await write('gone')
  const page = await open(t, 'aggregates/note/gone')
  await see(page, '#1')
  await askInWords(['delete', 'note', 'gone', '--yes', '--data-dir', first.dataDir])
  await see(page, 'This aggregate was deleted, and accepts no commands.')
  t.same([await sequences(page), await page.getByRole('button', { name: /Send|older/ }).count()], [[2], 0])
  await go(page, 'processing/handler/mial')
  await see(page, 'node-1 has no handler mial.')
  await go(page, 'clutser')
  await see(page, 'There is no such view.')
})

t.test('a failure counts only what waits behind it, and a retry claims no success', async t => {
  const tag = (id: string, by: string) => client.execute('note', id, { type: 'Tag', data: { tags: [], by } })
  const { partition } = (await tag('typo', 'nobody')).position
  await tag('typo', 'ann')
  for (let id = 0, behind = 0; behind < 2; id += 1)
    if ((await tag(`t${id}`, 'ann')).position.partition === partition) behind += 1
  const page = await open(t, 'processing/handler/mail')
  await see(page, /waits? behind note\/typo/)
  t.match(await textOf(page), '2 notes wait behind note/typo.')
  await see(page, /^4 unfinished events, beginning with note\/typo\/1$/)
  await button(page, 'Retry now').click()
  await see(page, 'Retry requested. An entry stays in this list until it succeeds.')
  await button(page, 'Park').click()
  await button(page, 'Drop: Tagged').click()
  await page.getByRole('dialog').getByRole('button', { name: 'Drop' }).click()
  await page.getByRole('region', { name: 'Failures' }).waitFor({ state: 'detached' })
})

t.test('a retry continues a stopped handler, and the rebuild of a function query asks first', async t => {
  writeFileSync(bug, '')
  await client.execute('note', 'strict', { type: 'Tag', data: { tags: [], by: 'ann' } })
  const page = await open(t, 'processing/handler/strict')
  await see(page, 'handler, stopped')
  rmSync(bug)
  await button(page, 'Retry now').click()
  await see(page, 'handler, running, up to date')

  await go(page, 'processing/query/notify')
  const requests: string[] = []
  page.on('request', request => request.method() === 'POST' && requests.push(request.url()))
  for (const choice of ['Cancel', 'Rebuild']) {
    await button(page, 'Rebuild notify').click()
    await see(page, 'repeat every outside call')
    await page.getByRole('dialog').getByRole('button', { name: choice }).click()
  }
  await see(page, 'Rebuild requested.')
  t.match(requests, [/notify\/-\/rebuild$/])
})

t.test(
  'a restored cluster says what is paused and can be resumed, and a quarantine shows its event',
  async t => {
    const old = await workplace.start('old', [...flags, '--partitions', '1'])
    const before = createControlClient({ socketPath: old.ready.control })
    t.teardown(() => before.close())
    for (let sequence = 1; sequence <= 60; sequence += 1)
      await before.execute('note', 'sick', {
        type: 'Write',
        data: { text: sequence === 30 ? 'poison' : 'a' },
      })
    await before.consumers.create('invoices', { from: 'start' })
    const [backup, dataDir] = ['old.backup', 'restored'].map(name => join(workplace.folder, name))
    await askInWords(['backup', backup, '--data-dir', old.dataDir])
    await old.kill('SIGKILL')
    await askInWords(['restore', backup, '--data-dir', dataDir])
    writeFileSync(bug, '')
    const node = await workplace.start('restored', flags)
    t.teardown(() => node.kill('SIGKILL').then(() => rmSync(bug)))

    const page = await open(t, 'processing', { site: `${node.ready.http}/` })
    const rowOf = (name: string) =>
      page.getByRole('listitem').filter({ has: page.getByRole('heading', { name }) })
    for (const name of ['notify', 'mail', 'remind', 'invoices'])
      await rowOf(name).getByText('paused since the restore').waitFor()
    await inspectPage(t, page, 'restored-processing')
    const cli = (command: string) => askInWords([command, '--data-dir', dataDir])
    t.match(await cli('consumers'), /invoices +paused since the restore/)
    t.match(await cli('processes'), /remind +running, timers paused since the restore/)
    await go(page, '')
    await see(page, 'releases overdue timers')
    await inspectPage(t, page, 'restored')
    await button(page, 'Resume the cluster').click()
    await see(page, 'all overdue timers will fire')
    await page.getByRole('dialog').getByRole('button', { name: 'Resume' }).click()
    await button(page, 'Resume the cluster').waitFor({ state: 'detached' })
    t.notMatch(await cli('status'), 'paused')

    await go(page, 'aggregates/note/sick')
    await see(page, '#30 causes the quarantine')
    t.same(await sequences(page), countDown(50, 10))
    await inspectPage(t, page, 'quarantined')
    await button(page, 'Show more events').click()
    await see(page, '#60')
    t.same([await sequences(page), await button(page, 'Send').count()], [countDown(60, 1), 0])
  },
)

t.test('Cluster and Speed show the same failures of clients', async t => {
  await t.rejects(client.execute('note', 'a', { type: 'Write', data: {} }), { code: 'INVALID_COMMAND' })
  await t.rejects(client.execute('nope', 'a', { type: 'Write', data: {} }), {
    code: 'UNKNOWN_AGGREGATE_TYPE',
  })
  const codes = 'INVALID_COMMAND 1, UNKNOWN_AGGREGATE_TYPE 1'
  const page = await open(t, '')
  await page.getByRole('figure', { name: '2 failed' }).getByText(codes).waitFor()
  await go(page, 'speed')
  await see(page, `2 commands of clients failed, on a leader or before reaching one: ${codes}.`)
})

async function checkStoppedWrites(t: Test, page: Page, operator: typeof client): Promise<void> {
  await see(page, 'The cluster accepts commands.')
  await operator.stopWrites()
  await see(page, 'writes are stopped: commands are refused')
  t.notMatch(await textOf(page), 'accepts commands')
  await operator.resumeWrites()
  await see(page, 'The cluster accepts commands.')
}

t.test('while nodes die, the page gives one answer, names the cause, and repeats no command', async t => {
  // A cluster of its own, because copying 32 partitions takes long.
  const one = await workplace.start('one', [...flags, '--partitions', '3'])
  const joining = ['--config', config, '--bootstrap', one.ready.addresses[0]]
  const [two, three] = [await workplace.start('two', joining), await workplace.start('three', joining)]
  t.teardown(() => Promise.all([one, two].map(node => node.kill('SIGKILL'))))
  await settled(one, 3)
  const operator = createControlClient({ socketPath: one.ready.control })
  t.teardown(() => operator.close())
  const site = await serveBelowPrefix(t, one)
  const cluster = await open(t, '', { site })
  await three.kill('SIGKILL')
  await checkStoppedWrites(t, cluster, operator)

  const page = await open(t, 'aggregates/note/quorum', { site })
  await page.getByLabel('text').fill('once')
  await two.kill('SIGKILL')
  await button(page, 'Send').click()
  const alert = page.getByRole('form').getByRole('alert')
  t.match(await alert.textContent(), /takes effect only once\. \((UNAVAILABLE|OUTCOME_UNKNOWN|TIMEOUT)\)/)
  await page.getByRole('alert').filter({ hasNotText: 'only once' }).waitFor()
  t.match(await textOf(page), '2 of its 3 voters cannot be reached')
  t.notMatch(await textOf(page), /the node did not respond|led by/)
  await go(page, '')
  await see(page, 'Quorum is lost')
  const led = await page.getByRole('table', { name: 'Members' }).locator('td.number').allTextContents()
  t.same(led.map(Number), [0, 0, 0])

  await two.restart()
  await go(page, 'aggregates/note/quorum')
  const repeat = page.waitForRequest('**/commands')
  await sendNote(page, 'once')
  t.match((await repeat).postDataJSON(), { retry: true })
  await see(page, 'Accepted')
  t.equal((await dataOf('quorum', operator)).length, 1)
})

t.test('with the log in PostgreSQL, every view works, also when a node or the database dies', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  const secret = join(workplace.folder, 'secret')
  writeFileSync(secret, `/key/swarm/psk/1.0.0/\n/base16/\n${'0123456789abcdef'.repeat(4)}\n`, { mode: 0o600 })
  const stores = ['--store', server.connectionString, '--keys-store', server.connectionString]
  const args = [...flags, ...stores, '--secret-file', secret, '--partitions', '2']
  const [one, two] = [await workplace.start('pg-1', args), await workplace.start('pg-2', args)]
  const operator = createControlClient({ socketPath: one.ready.control })
  t.teardown(() => Promise.all([operator.close(), one.kill('SIGKILL')]))
  const page = await open(t, 'aggregates/note/stored', { site: await serveBelowPrefix(t, one) })
  await page.getByLabel('text').fill('one')
  await doubleClick(page, 'Send', 'Accepted')
  for (const [route, text] of Object.entries({
    events: 'note/stored',
    'story/note%2Fstored': 'Written',
    'questions/notes/echo?size=l': 'This answer is live.',
    processing: /running, up to date/,
    speed: 'note Write',
    map: 'mail',
    '': 'log in postgres',
  })) {
    await go(page, route)
    await see(page, text)
    t.equal(await page.getByRole('alert').count(), 0, `#/${route}`)
  }
  t.equal((await dataOf('stored', operator)).length, 1)

  await two.kill('SIGKILL')
  await see(page, 'If its last full node fails, commands will be blocked')
  await checkStoppedWrites(t, page, operator)
  await server.kill()
  await page
    .getByRole('region', { name: 'Problems' })
    .locator('.critical')
    .getByText(/database/)
    .first()
    .waitFor()
  t.notMatch(await textOf(page), /accepts commands|replica missing/)
})

t.test('no page has thrown an error', async t => t.same(pageErrors, []))
