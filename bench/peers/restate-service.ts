// The bank account as a virtual object of Restate. The argument is the port.
import { createServer } from 'node:http2'
import { createEndpointHandler, type ObjectContext, object, TerminalError } from '@restatedev/restate-sdk'

const account = object({
  name: 'Account',
  handlers: {
    async open(context: ObjectContext) {
      context.set('balance', 0)
    },
    async deposit(context: ObjectContext, { amount }: { readonly amount: number }) {
      const balance = await context.get<number>('balance')
      if (balance === null) throw new TerminalError('the account is not open')
      context.set('balance', balance + amount)
      return balance + amount
    },
    balance: (context: ObjectContext) => context.get<number>('balance'),
  },
})

// The SDK's own `serve` listens on all interfaces, and its default logger prints two lines per call.
const handler = createEndpointHandler({ services: [account], logger: () => {} })
createServer(handler).listen(Number(process.argv[2]), '127.0.0.1')
