import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { needsPosix } from '../support/platforms.ts'
import { createLateLink } from './late-link.ts'

t.test(
  'what was held arrives when its client has given up, and the rest goes through',
  needsPosix('Unix sockets'),
  async t => {
    const folder = mkdtempSync(join(tmpdir(), 'late-link-'))
    const [path, target] = [join(folder, 'link.sock'), join(folder, 'node.sock')]
    const link = await createLateLink({ path, target })
    const client = createControlClient({ socketPath: path })
    const commands: string[] = []
    let onCommand = (): void => {}
    const node = createServer(async (request, response) => {
      const { commandId } = JSON.parse(await new Response(request as never).text()) as { commandId: string }
      commands.push(commandId)
      response.end(JSON.stringify({ type: 'rejected', commandId, code: 'no', message: 'no' }))
      onCommand()
    })
    t.teardown(async () => {
      await client.close()
      await link.close()
      node.close()
      rmSync(folder, { recursive: true })
    })
    const send = (commandId: string, timeoutMs: number) =>
      client.execute('account', 'a', { type: 'Take', data: {} }, { commandId, timeoutMs })

    await t.rejects(send('nobody', 60_000), { code: 'UNAVAILABLE' }, 'there is no node yet')
    await new Promise<void>(resolve => node.listen(target, resolve))
    t.match(await send('first', 60_000), { type: 'rejected' })
    link.hold()
    await t.rejects(send('late', 50), { code: 'TIMEOUT' })
    t.same(commands, ['first'])
    const arrived = new Promise<void>(resolve => {
      onCommand = resolve
    })
    link.release()
    await arrived
    t.same(commands, ['first', 'late'])
    t.match(await send('next', 60_000), { type: 'rejected' })
  },
)
