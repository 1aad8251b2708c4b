// Follows the README from its first command to the end of its example, in a project that has the bank in `config`.
import type { Test } from 'tap'
import { follow } from './follow.ts'
import { blockWith, stepsIn, stepsOf } from './page.ts'
import type { Project } from './project.ts'

export async function followReadmeExample(t: Test, project: Project): Promise<void> {
  // The package is already installed.
  project.replace('npm ci && ', '')
  const start = stepsIn([blockWith('README.md', 'npm ci && npx glyn-node start')])
  await follow(t, project, start)
  await follow(t, project, stepsOf('README.md', 'An example'), {
    'seat-hold.ts': { after: () => follow(t, project, start) },
    'glyn-node story': { masks: [/[\d-]{10} [\d:]{8}/g, /\+[\d.]+ s/g] },
    'state bank_account': { output: /"balance": 70\b/ },
    'query balance': { output: /\bacc-1\b.*\b70\b/s },
  })
}
