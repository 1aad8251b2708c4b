// Seeds the shop's history through the API, so that it has the checkpoints, keys, claims and timers of a real one.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatCount } from '../report/figures.ts'
import { queriesCaughtUp, type Shop, type ShopNode, startShop, until } from './shop-node.ts'
import { commandsOfStep, perStep, type ShopCommand } from './workload.ts'

const batchCommands = 520
/** The process manager may lag by this many steps. */
const lagStepsMax = 3
const stepsPerReport = 20

/** Does nothing if the shop's folder has the history, and continues an interrupted seeding. */
export async function seed(shop: Shop): Promise<void> {
  const { folder, steps } = shop
  mkdirSync(folder, { recursive: true })
  const progressFile = join(folder, 'steps')
  const done = existsSync(progressFile) ? Number(readFileSync(progressFile, 'utf8')) : undefined
  if (done === steps) return
  const node = await startShop(shop)
  for (let step = done ?? 0; step < steps; step += 1) {
    writeFileSync(progressFile, `${step}`)
    if (step % stepsPerReport === 0)
      process.stderr.write(
        `seeded ${formatCount(step * perStep.events)} of ${formatCount(steps * perStep.events)} events\n`,
      )
    const commands = commandsOfStep(step)
    while (commands.length > 0) await sendBatch(node, commands.splice(0, batchCommands))
    await ordersConfirmed(node, step - lagStepsMax)
  }
  await ordersConfirmed(node, steps)
  await queriesCaughtUp(node)
  await node.signal('SIGTERM')
  writeFileSync(progressFile, `${steps}`)
}

async function sendBatch(node: ShopNode, commands: readonly ShopCommand[]): Promise<void> {
  const body = commands.map(command => JSON.stringify({ ...command, timeoutMs: 120_000 })).join('\n')
  let lastingFailure: string | undefined
  await until('a batch of commands', async () => {
    const answers = (await node.call('/v1/batch', body)).trim().split('\n')
    lastingFailure = answers.find(answer => answer.includes('"retryable":false'))
    if (lastingFailure !== undefined) return true
    const failure = answers.find(answer => !answer.includes('"accepted"'))
    if (failure !== undefined) process.stderr.write(`repeating a batch after ${failure}\n`)
    return failure === undefined && answers.length === commands.length
  })
  if (lastingFailure !== undefined) throw new Error(`the shop cannot be seeded: ${lastingFailure}`)
}

const ordersConfirmed = (node: ShopNode, steps: number): Promise<void> =>
  until('the process manager', async () => {
    const { n } = await node.get<{ n: number }>('/v1/queries/sales/get?id=Confirmed')
    return n >= steps * (perStep.orders - perStep.openOrders)
  })
