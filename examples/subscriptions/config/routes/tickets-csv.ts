// All tickets of an organisation, as CSV. `query` acts as the signed-in user, so config/users.ts decides who gets them.
import { defineRoute } from 'glyn-node'
import portal from '../queries/portal.ts'

/**
 * A spreadsheet runs a cell that starts with one of these characters as a formula, even in quotes. If it expects another
 * separator than the comma, it ignores the quotes, so a cell also starts after each semicolon, tab and line break.
 */
const beforeFormula = /(?<=^|[;\t\r\n])(?=[\s"]*[=+\-@＝＋－＠])|^(?=[\t\r\n])/g
const cell = (text: string) => `"${text.replace(beforeFormula, "'").replaceAll('"', '""')}"`
const line = (...cells: string[]) => `${cells.map(cell).join(',')}\r\n`

export default defineRoute({
  method: 'GET',
  path: '/api/organisations/:org/tickets.csv',
  access: 'users',
  async handle(_request, { params: { org }, query }) {
    const pageAfter = (opened: string, id: string) => query(portal, 'export', { org, opened, id })
    // Ask before the response begins, so that a refusal still decides its status.
    let page = await pageAfter('', '')

    async function* lines() {
      // Excel needs the byte order mark to read UTF-8.
      yield `\uFEFF${line('Opened', 'Title', 'Author', 'Status')}`
      for (let last = page.at(-1); last !== undefined; last = page.at(-1)) {
        yield page.map(({ opened, title, author, status }) => line(opened, title, author, status)).join('')
        page = await pageAfter(last.opened, last.id)
      }
    }

    return new Response(streamOf(lines()), {
      headers: {
        'content-type': 'text/csv; charset=utf-8',
        'content-disposition': 'attachment; filename="tickets.csv"',
        'cache-control': 'no-store',
      },
    })
  },
})

/** Reads the next part only when the client has taken the previous one. */
function streamOf(parts: AsyncIterator<string>): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await parts.next()
      if (done) controller.close()
      else controller.enqueue(Buffer.from(value))
    },
  })
}
