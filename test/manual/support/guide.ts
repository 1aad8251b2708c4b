// Follows a guide that starts from "a new, running project": the bank of `init`, under `dev`.
import { join } from 'node:path'
import type { Test } from 'tap'
import { setOnePartition } from '../../../src/cli/init/config-template.ts'
import { follow, type Rules } from './follow.ts'
import type { Step } from './page.ts'
import { createProject, type Project } from './project.ts'

/** Copies the folder from which `init` takes its files, which is quicker than running it. */
export async function createGuideProject(t: Test): Promise<Project> {
  const project = await createProject(t)
  project.copy('config')
  await setOnePartition(join(project.folder, 'config'))
  return project
}

/** Starts the node only before the first command, because a test would send that command before `dev` has noticed a new file. */
export async function followGuide(
  t: Test,
  project: Project,
  steps: readonly Step[],
  rules: Rules = {},
): Promise<void> {
  const dev = { location: 'a new, running project', command: 'npx glyn-node dev', output: null }
  const firstCommand = steps.findIndex(step => 'command' in step)
  await follow(t, project, steps.toSpliced(firstCommand === -1 ? steps.length : firstCommand, 0, dev), rules)
}
