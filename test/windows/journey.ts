// The user's journey, which runs on Windows. Each step has a project of its own, so it can run alone.
import assert from 'node:assert/strict'
import { join, resolve } from 'node:path'
import { demo, dev, init, readme } from './first-steps.ts'
import { backup, cluster, doctor, exportAndImport, forget, regroup } from './operations.ts'
import { openProject, type Project, print } from './project.ts'

export const steps: Readonly<Record<string, (project: Project) => Promise<void>>> = {
  init,
  readme,
  dev,
  demo,
  cluster,
  doctor,
  backup,
  regroup,
  export: exportAndImport,
  forget,
}

async function runSteps(home: string, names: readonly string[]): Promise<void> {
  assert.equal(process.platform, 'win32', 'Start the journey with npm run windows.')
  print(`Node.js ${process.version} on ${process.platform}, in ${home}`)
  const installed = join(home, 'installed')
  // Only npm on Windows writes the batch files that start a package's executables.
  await openProject(installed, installed).succeed('npm rebuild glyn-node --ignore-scripts')
  const failed: string[] = []
  for (const name of names) {
    const started = performance.now()
    // `init` must find no installation above its folder.
    const project = openProject(join(name === 'init' ? home : installed, `my ${name}`), installed)
    print(`\n# ${name}`)
    try {
      await steps[name](project)
    } catch (error) {
      failed.push(name)
      print(`${error.stack}\n${project.logs()}`)
    }
    await project.close()
    const seconds = Math.round((performance.now() - started) / 1000)
    print(`${failed.includes(name) ? 'not ok' : 'ok'} - ${name} (${seconds} s)`)
  }
  const failures = failed.length === 0 ? '' : `: ${failed.join(', ')}`
  print(`\n${names.length - failed.length} steps passed, ${failed.length} failed${failures}`)
  process.exit(failed.length === 0 ? 0 : 1)
}

if (import.meta.main) {
  const [home, ...chosen] = process.argv.slice(2)
  await runSteps(resolve(home), chosen.length === 0 ? Object.keys(steps) : [...new Set(chosen)])
}
