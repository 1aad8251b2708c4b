// The README's bank behind a control socket, and a way to type command lines at it as in a shell.
import { execFileSync } from 'node:child_process'
import type { Test } from 'tap'
// The node loads this with the first request for its OpenAPI document, for which the CLI waits only briefly.
import '../../../src/server/openapi/openapi-document.ts'
import { type AnyQuery, defineQuery } from '../../../src/index.ts'
import { balance, bankAccount } from '../../support/bank.ts'
import { type CliResult, runCli } from '../../support/memory-io.ts'
import { createServedWorld } from '../../support/served-world.ts'

const deposits = defineQuery({ name: 'deposits', handle() {}, answer: { totals: () => [] } })

/** Splits a line as bash does, so that the quoting of advice is tested too. */
export const wordsOf = (line: string): string[] =>
  /^[\w ./:=-]*$/.test(line)
    ? line.split(' ').filter(word => word !== '')
    : execFileSync('bash', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' })
        .split('\0')
        .slice(0, -1)

export async function startBank(t: Test, more: readonly AnyQuery[] = []) {
  const { start, cwd } = await createServedWorld(t)
  const node = await start('data', {
    aggregates: [bankAccount],
    queries: [balance, deposits, ...more],
    partitions: 1,
  })
  await node.execute('bank_account', 'acc-1', { type: 'OpenAccount', data: {} })
  const type = (line: string, options?: Parameters<typeof runCli>[2]): Promise<CliResult> =>
    runCli(cwd, wordsOf(line), options)
  return { node, cwd, type }
}
