// Checks that the routes of a release load, and reports those that it removes or opens to anyone.
import { randomBytes } from 'node:crypto'
import { basename } from 'node:path'
import { loadRoutes } from '../../features/routes/index.ts'
import { findRules } from '../../features/users/index.ts'
import { finding, type ReleaseFinding, risk, type Subject } from './finding.ts'
import { asUserCode } from './user-code.ts'

const subjectOf = (file: string): Subject => ({ kind: 'file', name: `routes/${basename(file)}` })

async function load(directory: string | null): ReturnType<typeof loadRoutes> {
  const hasUsers = (await findRules(directory)) !== undefined
  return await asUserCode(() =>
    loadRoutes(directory, { hasUsers, generation: randomBytes(8).toString('hex') }),
  )
}

export async function checkRoutes(options: {
  readonly config: string
  readonly against: string | null
}): Promise<readonly ReleaseFinding[]> {
  const { routes, failed } = await load(options.config)
  const remedy = 'Correct the file. If it needs packages or environment variables, provide them here too.'
  if (failed.length > 0)
    return failed.map(({ file, message }) =>
      finding(
        'failed',
        'load',
        subjectOf(file),
        `would not be served: ${message.replace(`${file}: `, '')}`,
        remedy,
      ),
    )
  const findings = routes.map(({ file, settings }) =>
    finding('ok', 'load', subjectOf(file), `serves ${settings.path} to ${settings.access}`),
  )
  const shapeOf = (path: string): string => path.replaceAll(/\/:\w+/g, '/:')
  for (const { file, settings } of (await load(options.against)).routes) {
    const { path, access, methods } = settings
    const successors = routes.filter(
      ({ settings: next }) =>
        shapeOf(next.path) === shapeOf(path) && next.methods.some(one => methods.includes(one)),
    )
    if (successors.length === 0)
      findings.push(
        risk('removed', subjectOf(file), `no longer serves ${path}`, 'Keep it until its callers have moved.'),
      )
    for (const next of successors.filter(one => access === 'users' && one.settings.access === 'anyone'))
      findings.push(
        finding(
          'warning',
          'users',
          subjectOf(next.file),
          `opens ${path} to anyone`,
          'Check that it needs no user.',
        ),
      )
  }
  return findings
}
