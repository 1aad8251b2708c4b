// Checks that the routes load, and that they fit each other and the rules for users.
import { loadRoutes } from '../../features/routes/index.ts'
import { findRules } from '../../features/users/index.ts'
import { type DoctorCheck, type DoctorOptions, notOk, ok } from './doctor-check.ts'

export async function checkRoutes({ configDirectory }: DoctorOptions): Promise<readonly DoctorCheck[]> {
  const hasUsers = (await findRules(configDirectory)) !== undefined
  const { routes, failed } = await loadRoutes(configDirectory, { hasUsers })
  if (failed.length > 0)
    return failed.map(({ message }) =>
      notOk('routes', message, { remedy: 'fix the file; a running node reloads it' }),
    )
  const names = routes.map(({ name, settings }) => `${name} (${settings.path})`)
  return names.length === 0 ? [] : [ok('routes', `loaded: ${names.join(', ')}`)]
}
