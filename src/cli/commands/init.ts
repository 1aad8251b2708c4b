// `init` creates a starter config folder with the bank example from the manual, or a whole web application.
import { access, readFile, writeFile } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { Command } from 'commander'
import { GlynError } from '../../core/errors.ts'
import { changeDirectory, inTurn } from '../../machine/shell-syntax.ts'
import { makeDirectory } from '../../platform/make-directory.ts'
import { writeNewFile } from '../../platform/write-new-file.ts'
import { agentsFileName, writeAgentsGuide } from '../init/agents-guide.ts'
import { copyTemplate, setOnePartition, templateFiles } from '../init/config-template.ts'
import {
  extendIgnored,
  findObstacle,
  isNewProject,
  listAdditions,
  type Warn,
  writeOptionalFile,
  writeProjectFiles,
} from '../init/project-files.ts'
import { type WebTemplate, webTemplate } from '../init/web-template.ts'
import { type CommandContext, createPaint, writeData, writeJson, writeLine } from '../io.ts'
import { asCalled } from '../output/as-called.ts'

const examples = `
Examples:
  # Create ./config
  $ glyn-node init

  # Create ./my-bank/config
  $ glyn-node init my-bank

  # Create a small public page in ./seats
  $ glyn-node init --minimal seats

  # Create a web application with sign-in in ./portal
  $ glyn-node init --web portal

\`init\` also writes tsconfig.json, AGENTS.md (a guide for coding assistants) and,
except with --minimal, .vscode/launch.json, unless they exist. A folder without
a package.json or code also gets a package.json and a test. \`init\` adds rules
for keys, tokens and backups to .gitignore, and never overwrites your files. A
tsconfig.json of your own needs allowImportingTsExtensions.`

const firstCommands = (enter: readonly string[], program: string): string => `and in another terminal:
  ${inTurn([...enter, `${program} send-command bank_account acc-1 OpenAccount`])}
  ${program} send-command bank_account acc-1 DepositMoney amount:=100
  ${program} query balance get id=acc-1`

const runWeb = (enter: readonly string[]): string => inTurn([...enter, 'npm install', 'npm run dev'])

const nextSteps = {
  bank: (enter: readonly string[]) =>
    `${inTurn([...enter, 'glyn-node dev'])}\n${firstCommands(enter, 'glyn-node')}`,
  newBank: (enter: readonly string[]) =>
    `${inTurn([...enter, 'npm install', 'npm run check', 'npm test'])}\n  npm run dev\n${firstCommands(enter, 'npx glyn-node')}`,
  web: runWeb,
  minimal: runWeb,
}

type InitFlags = Readonly<Partial<Record<'web' | 'minimal' | 'json', boolean>>>

export function createInitCommand({ io }: CommandContext): Command {
  return new Command('init')
    .description('Creates an example config directory, with a bank account aggregate, a query and glyn.yaml.')
    .argument('[dir]', 'the project directory', '.')
    .option(
      '--web',
      'create a whole project instead: a billing portal with users, tests, and a Vite and React page',
    )
    .option(
      '--minimal',
      'create a small whole project instead: one live React page and one route, without sign-in',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
    .action(async (dir: string, flags: InitFlags) => {
      const project = resolve(io.cwd, dir)
      const config = join(project, 'config')
      const template = flags.minimal === true ? 'minimal' : flags.web === true ? 'web' : 'bank'
      const isNew = isNewProject(project)
      const kind = template === 'bank' && isNew ? 'newBank' : template
      const warnings: string[] = []
      const warn: Warn = text => void warnings.push(text)
      const paths =
        template === 'bank'
          ? await writeBank(io.cwd, config, isNew, warn)
          : await writeWeb(io.cwd, project, template)
      if (await writeAgentsGuide(project, kind)) paths.push(join(project, agentsFileName))
      if (template !== 'minimal') {
        const launch = join(project, '.vscode', 'launch.json')
        if (await writeOptionalFile(launch, launchConfiguration(devCommands[template]), warn))
          paths.push(launch)
      }
      const files = paths.map(path => relative(io.cwd, path))
      const additions = kind === 'bank' ? listAdditions(project, warn) : []
      if (flags.json === true) return await writeJson(io.stdout, { config, files, additions, warnings })
      const enter = project === io.cwd ? [] : [changeDirectory(dir)]
      const next = asCalled(io, nextSteps[kind](enter), project)
      const advice =
        additions.length === 0
          ? ''
          : `\n\nFor scripts and type checks, run this in the project:\n  ${additions.join('\n  ')}`
      // The advice is already spelt for the new folder.
      await writeData(io.stdout, `wrote ${files.join('\n      ')}${advice}\n\nNext:\n  ${next}\n`)
      for (const warning of warnings)
        await writeLine(io.stderr, `${createPaint(io, io.stderr)('yellow', 'warning:')} ${warning}`)
    })
}

/** Returns the paths of the new files. */
async function writeBank(cwd: string, config: string, isNew: boolean, warn: Warn): Promise<string[]> {
  // `check` cannot check a query that is only a function, so a new project starts without one.
  const files = (await templateFiles()).filter(file => file !== join('queries', 'last-seen.ts'))
  const paths = files.map(file => join(config, file))
  await refuseExisting(cwd, paths)
  await copyTemplate(config, files)
  await setOnePartition(config)
  if (isNew) paths.push(...(await writeProjectFiles(dirname(config), warn)))
  // An existing project may keep its own files in `data`, and may commit its dependencies on purpose.
  const isFirst = (await filterExisting([join(config, '../.gitignore')])).length === 0
  const ignored = [...(isNew || isFirst ? ['node_modules/'] : []), ...(isNew ? ['/data/'] : [])]
  paths.push(...(await extendIgnored(dirname(config), ignored)))
  const manifest = join(config, 'package.json')
  if (!(await isModule(config)) && (await writeNewFile(manifest, moduleMark))) paths.push(manifest)
  const tsconfig = join(config, '../tsconfig.json')
  // A tsconfig.json would override the jsconfig.json of a JavaScript project.
  const isJavaScript = (await filterExisting([join(config, '../jsconfig.json')])).length > 0
  if (!isJavaScript && (await writeNewFile(tsconfig, compilerSettings))) paths.push(tsconfig)
  return paths
}

/** Returns the paths of the new files. */
async function writeWeb(cwd: string, project: string, template: WebTemplate): Promise<string[]> {
  const files = await webTemplate(project, template)
  const rules = files.get('.gitignore')?.trim().split(/\s+/) ?? []
  files.delete('.gitignore')
  const paths = [...files.keys()].map(file => join(project, file)).sort()
  await refuseExisting(cwd, paths)
  for (const [file, text] of files) {
    makeDirectory(dirname(join(project, file)), { what: 'the folder' })
    await writeFile(join(project, file), text)
  }
  return [...(await extendIgnored(project, rules)), ...paths]
}

async function refuseExisting(cwd: string, paths: readonly string[]): Promise<void> {
  const obstacles = new Set(paths.flatMap(path => findObstacle(path) ?? []))
  const existing = [...obstacles, ...(await filterExisting(paths))].map(path => relative(cwd, path))
  if (existing.length > 0)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `nothing was written, because these files exist: ${existing.join(', ')}; move them away or name another folder`,
      { details: { existing } },
    )
}

/** A node always loads plugins as ES modules, but TypeScript and editors need this package.json. */
const moduleMark = `${JSON.stringify({ private: true, type: 'module' }, null, 2)}\n`

/** Definitions import each other as `.ts` files, which the defaults of TypeScript refuse. */
const compilerSettings = `{
  "compilerOptions": {
    "target": "esnext",
    "module": "nodenext",
    "types": ["node"],
    "jsx": "react-jsx",
    "strict": true,
    "noEmit": true,
    "allowImportingTsExtensions": true,
    "erasableSyntaxOnly": true,
    "skipLibCheck": true
  }
}
`

const devCommands = { bank: 'npx glyn-node dev', web: 'npm run dev' }

/** The debugger of VS Code attaches to the child processes of this command, and to their threads. */
const launchConfiguration = (command: string): string => `{
  "version": "0.2.0",
  "configurations": [
    { "name": "glyn-node dev", "type": "node-terminal", "request": "launch", "command": "${command}" }
  ]
}
`

/** Returns true if the nearest package.json declares ES modules. */
async function isModule(directory: string): Promise<boolean> {
  try {
    const found: unknown = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8'))
    return (found as { readonly type?: unknown } | null)?.type === 'module'
  } catch {
    // There is no readable package.json here, so the parent folder's applies.
    const above = dirname(directory)
    return above !== directory && (await isModule(above))
  }
}

async function filterExisting(paths: readonly string[]): Promise<string[]> {
  const found = await Promise.all(
    paths.map(path =>
      access(path).then(
        () => [path],
        () => [],
      ),
    ),
  )
  return found.flat()
}
