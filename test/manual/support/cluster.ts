// Three machines on loopback, each a project of its own, that form a cluster as docs/operate/production.md describes.
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { check, follow } from './follow.ts'
import { waitUntilHealthy } from './node-api.ts'
import { blockWith, stepsIn } from './page.ts'
import { createProject, type Project } from './project.ts'
import { transcribe } from './transcript.ts'

export interface Machine extends Project {
  readonly name: string
  /** The command that starts this machine's node. */
  command: string
}

export type Cluster = readonly [Machine, Machine, Machine]

const production = 'docs/operate/production.md'
const readiness = stepsIn([blockWith('docs/operate/deploying.md', '--retry-all-errors')])

/** Each machine has the bank example and its own ports. They share `/mnt`, and reach each other by name. */
export async function createMachines(t: Test): Promise<Cluster> {
  const create = async (name: string): Promise<Machine> =>
    Object.assign(await createProject(t), { name, command: '' })
  const cluster = [await create('node-1'), await create('node-2'), await create('node-3')] as const
  transcribe(t, cluster)
  const [first, ...others] = cluster
  for (const machine of others) machine.replace(/(?<![\w.-])\/mnt\//g, first.adapt('/mnt/'))
  for (const machine of cluster) {
    machine.copy('config')
    for (const host of cluster) machine.replace(`${host.name}:4001`, host.adapt('127.0.0.1:4001'))
  }
  return cluster
}

/** Copies a file or folder from the first machine to the others. */
export function distribute([first, ...others]: Cluster, path: string): void {
  for (const { folder } of others) cpSync(join(first.folder, path), join(folder, path), { recursive: true })
}

/** Follows "Form a cluster". */
export async function formCluster(t: Test, cluster: Cluster, flags: string): Promise<void> {
  await follow(t, cluster[0], stepsIn([blockWith(production, 'keygen swarm.key\n')]))
  distribute(cluster, 'swarm.key')
  const printed = blockWith(production, '--expect 3').text.trim()
  for (const machine of cluster) {
    machine.command = `${printed.replace('--name node-1', `--name ${machine.name}`)} ${flags}`
    await machine.start(machine.command)
  }
  for (const machine of cluster) await machine.node().waitFor('ready in cluster')
  await waitUntilHealthy(cluster[0])
}

/** Checks that `status` lists three active members with the same code version, and no problems. */
export async function checkHealthy(t: Test, project: Project): Promise<void> {
  await waitUntilHealthy(project)
  const output =
    /^member .*\n.* active .* ([\da-f]{8}) .*\n(.* active .* \1 .*\n){2}(?!.* active )[\s\S]*^No problems\./m
  await check(t, project, 'npx glyn-node status', { output })
}

export async function stopNode(t: Test, machine: Machine): Promise<void> {
  t.equal(await machine.node().stop('SIGTERM'), 0, `${machine.name} stops`)
}

/** Starts the node, and waits for `/readyz` as docs/operate/deploying.md describes. */
export async function startNode(t: Test, machine: Machine): Promise<void> {
  await machine.start(machine.command)
  await follow(t, machine, readiness)
}

/** Restarts one node at a time. `change` runs while a node is down. */
export async function restartEach(
  t: Test,
  machines: readonly Machine[],
  change: (machine: Machine) => unknown,
): Promise<void> {
  for (const machine of machines) {
    await stopNode(t, machine)
    await change(machine)
    await startNode(t, machine)
  }
}

export async function loseDisk(machine: Machine): Promise<void> {
  await machine.node().stop('SIGKILL')
  rmSync(join(machine.folder, 'data'), { recursive: true })
}
