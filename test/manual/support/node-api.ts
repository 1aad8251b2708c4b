// Prepares and observes a node through its control socket. A CLI call costs about a second of CPU time, so tests use the CLI
// only where a page does.
import { get } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import type { NodeStatus } from '../../../src/api/status/cluster-status.ts'
import { eventually } from '../../support/eventually.ts'
import type { Project } from './project.ts'

const statusTimeoutMs = 120_000
const pollIntervalMs = 500

/** Returns a `curl` command for a route below `/v1`. With a body, it sends a POST request. */
export function curl(route: string, body?: object, dataDirectory = 'data'): string {
  const post = body === undefined ? '' : ` -H 'content-type: application/json' -d '${JSON.stringify(body)}'`
  return `curl -sS --fail-with-body --unix-socket ${dataDirectory}/control.sock 'http://glyn/v1/${route}'${post}`
}

let commands = 0

/** Like every client, this retries temporary failures with the same command id. Returns that id. */
async function send(project: Project, account: string, command: string, data: object): Promise<string> {
  commands += 1
  const commandId = `command-${commands}`
  const body = { command, data, commandId, retry: true }
  await project.succeed(`${curl(`aggregates/bank_account/${account}/commands`, body)} --retry 5`)
  return commandId
}

export const openAccount = (project: Project, account: string): Promise<string> =>
  send(project, account, 'OpenAccount', {})

export const deposit = (project: Project, account: string, amount: number): Promise<string> =>
  send(project, account, 'DepositMoney', { amount })

/** Returns the time of a restore point that has everything so far. */
export async function syncArchive(project: Project): Promise<string> {
  const output = await project.succeed(`${curl('archive/sync')} -X POST --retry 5`)
  // The output also has the responses to failed attempts.
  return (JSON.parse(output.slice(output.lastIndexOf('{'))) as { readonly restorePoint: string }).restorePoint
}

export async function waitForStatus(
  project: Project,
  condition: (status: NodeStatus) => boolean,
  dataDirectory = 'data',
): Promise<NodeStatus> {
  const socketPath = join(project.folder, dataDirectory, 'control.sock')
  const read = (): Promise<NodeStatus> =>
    new Promise((resolve, reject) => {
      const request = {
        socketPath,
        path: '/v1/cluster',
        agent: false,
        signal: AbortSignal.timeout(statusTimeoutMs),
      }
      get(request, response => {
        if (response.statusCode === 200) resolve(json(response) as Promise<NodeStatus>)
        else reject(new Error(`The status request got HTTP ${response.resume().statusCode}.`))
      }).once('error', reject)
    })
  let status = await read()
  await eventually(
    async () => {
      if (condition(status)) return true
      await setTimeout(pollIntervalMs)
      status = await read()
      return false
    },
    () => `${condition}. Problems: ${status.problems.join('\n')}\n${project.logs()}`,
    statusTimeoutMs,
  )
  return status
}

export const waitForProblem = (project: Project, problem: RegExp): Promise<NodeStatus> =>
  waitForStatus(project, ({ problems }) => problems.some(each => problem.test(each)))

/** Waits until three members are active and vote in every partition, and none has a problem. */
export const waitUntilHealthy = (project: Project, dataDirectory?: string): Promise<NodeStatus> =>
  waitForStatus(
    project,
    ({ members, partitions, problems }) =>
      problems.length === 0 &&
      members.filter(({ state }) => state === 'active').length === 3 &&
      partitions.every(({ voters, learners }) => voters.length === 3 && learners.length === 0),
    dataDirectory,
  )
