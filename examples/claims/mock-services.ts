// Mocks of the scanners, the model, its tools, the mail service and the bank, on one loopback port.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import type { Reply, Transfer } from './config/_services.ts'

interface Payment {
  readonly claim: string
  readonly iban: string
  readonly cents: number
}

/** Each service reads its own fields. */
interface Body extends Payment {
  readonly kind: string
  readonly notes: readonly string[]
  readonly tool: string
  readonly to: string
  readonly text: string
}

export interface MockServices extends AsyncDisposable {
  readonly url: string
  /** The money that has left the bank. */
  readonly payments: readonly Payment[]
  readonly mails: readonly string[]
}

const tools = ['weather', 'prices']

function replyTo(notes: readonly string[]): Reply {
  const tool = tools.find(name => !notes.includes(`${name}: plausible`))
  return tool === undefined ? { summary: 'The claimant is credible.' } : { tool }
}

export async function startMockServices(log: (line: string) => void = () => {}): Promise<MockServices> {
  const payments: Payment[] = []
  const mails = new Map<string, string>()
  const transfers = new Map<string, Transfer>()
  let modelCalls = 0

  /** Returns undefined if the answer is lost. */
  function pay(key: string, { claim, iban, cents }: Payment): Transfer | undefined {
    if (transfers.has(key)) return transfers.get(key)
    const payment = iban.endsWith('-closed') ? null : `payment-${payments.push({ claim, iban, cents })}`
    transfers.set(key, { payment })
    log(`bank: ${payment ?? 'a bounce'} for claim ${claim}`)
    return iban.endsWith('-slow') ? undefined : { payment }
  }

  function answer(path: string | undefined, key: string, body: Body): unknown {
    switch (path) {
      case '/scan':
        return `${body.kind}: nothing unusual`
      case '/model':
        return replyTo(body.notes)
      case '/tool':
        return `${body.tool}: plausible`
      case '/mail':
        if (!mails.has(key)) log(`mail to ${body.to}: ${body.text}`)
        mails.set(key, `${body.to}: ${body.text}`)
        return null
      case '/pay':
        return pay(key, body)
      default:
        throw new Error(`There is no service ${path}.`)
    }
  }

  const server = createServer(async (request, response) => {
    try {
      const body = (await json(request)) as Body
      if (request.url === '/model' && ++modelCalls % 3 === 0)
        response.writeHead(429, { 'retry-after': '1' }).end()
      else {
        const result = answer(request.url, String(request.headers['idempotency-key']), body)
        if (result !== undefined) response.end(JSON.stringify(result))
      }
    } catch (error) {
      response.writeHead(422).end(String(error))
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    payments,
    get mails() {
      return [...mails.values()]
    },
    async [Symbol.asyncDispose]() {
      const closed = once(server.close(), 'close')
      server.closeAllConnections()
      await closed
    },
  }
}
