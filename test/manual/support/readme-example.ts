// Follows the README from its first command to its query, in a project that has the bank in `config`.
import type { Test } from 'tap'
import { follow } from './follow.ts'
import { blockWith, stepsIn, stepsOf } from './page.ts'
import type { Project } from './project.ts'

export async function followReadmeExample(t: Test, project: Project): Promise<void> {
  // The package is already installed.
  project.replace('npm ci && ', '')
  await follow(t, project, stepsIn([blockWith('README.md', 'npm ci && npx glyn-node start')]))
  await follow(t, project, stepsIn([blockWith('README.md', 'acc-1 OpenAccount')]))
  await follow(t, project, stepsOf('README.md', 'Drop in a query'))
}
