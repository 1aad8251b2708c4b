// A server-rendered page for docs/start/tutorial.md: who has which book. It stands beside the folder `config`.
import { createServer, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { type CommandOf, connect, isGlynError } from 'glyn-node'
import book from './config/aggregates/book.ts'
import shelf from './config/queries/shelf.ts'

const library = await connect('./data')
const escaped = (value: string): string => value.replace(/[&<>"]/g, sign => `&#${sign.charCodeAt(0)};`)

async function page(address: URL): Promise<string> {
  const { items } = await library.query(shelf, 'page', { limit: 100 })
  const rows = items.map(({ id, title, member }) => {
    const rest =
      member === null
        ? '<input name="member" placeholder="member" required> <button formaction="/lend">Lend</button>'
        : `${escaped(member)} has it. <button formaction="/return">Return</button>`
    return `<li><form method="post">${escaped(title)} <input type="hidden" name="book" value="${escaped(id)}">${rest}</form>`
  })
  const problem = escaped(address.searchParams.get('problem') ?? '')
  return `<!doctype html><title>Library</title><h1>Library</h1><p>${problem}</p><ul>${rows.join('')}</ul>`
}

/** Returns where the browser goes next. */
async function change(path: string, form: URLSearchParams): Promise<string> {
  const command: CommandOf<typeof book> =
    path === '/lend'
      ? { type: 'LendBook', data: { member: form.get('member') ?? '' } }
      : { type: 'ReturnBook', data: {} }
  const outcome = await library.execute(book, form.get('book') ?? '', command)
  return outcome.type === 'accepted' ? '/' : `/?problem=${encodeURIComponent(outcome.message)}`
}

async function answer(request: IncomingMessage) {
  const address = new URL(request.url ?? '/', 'http://localhost')
  if (request.method !== 'POST')
    return { status: 200, headers: { 'content-type': 'text/html; charset=utf-8' }, body: await page(address) }
  const location = await change(address.pathname, new URLSearchParams(await text(request)))
  return { status: 303, headers: { location }, body: '' }
}

createServer((request, response) => {
  answer(request).then(
    ({ status, headers, body }) => response.writeHead(status, headers).end(body),
    error => response.writeHead(500).end(isGlynError(error) ? error.message : 'something went wrong'),
  )
}).listen(3000, 'localhost', () => console.log('http://localhost:3000'))
