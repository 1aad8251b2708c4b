// Runs the real `npx --package` for a project without installing its dependencies twice.
import { readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Project } from './project.ts'

/** Makes npx install beside the project, and returns that folder. Downloads still use npm's own cache. */
export async function redirectNpx(project: Project): Promise<string> {
  const cache = join(project.folder, '../npm-cache')
  await project.succeed(
    `downloads="$(npm config get cache)/_cacache" && mkdir -p "$downloads" ${cache} &&
     ln -s "$downloads" ${cache} && export npm_config_cache=${cache} npm_config_update_notifier=false`,
  )
  return join(cache, '_npx')
}

/**
 * Moves the dependencies that npx has just installed into the project, so that npm does not unpack them twice. The copy of
 * glyn-node itself is deleted, because the project must get it from the source that its package.json names.
 */
export function takeDependencies(project: Project, npxFolder: string): void {
  const [installation] = readdirSync(npxFolder)
  const modules = join(project.folder, 'node_modules')
  renameSync(join(npxFolder, installation, 'node_modules'), modules)
  for (const name of ['.bin/glyn-node', 'glyn-node', '.package-lock.json'])
    rmSync(join(modules, name), { recursive: true })
  rmSync(npxFolder, { recursive: true })
}
