// `init` creates a starter config folder with the bank example from the manual.
import { access, readFile } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import { Command } from 'commander'
import { GlynError } from '../../core/errors.ts'
import { writeNewFile } from '../../platform/write-new-file.ts'
import { agentsFileName, writeAgentsGuide } from '../agents-guide.ts'
import { asCalled } from '../as-called.ts'
import { copyTemplate, templateFiles } from '../config-template.ts'
import { type CommandContext, writeJson, writeLine } from '../io.ts'

const examples = `
Examples:
  # Create ./config
  $ glyn-node init

  # Create ./my-bank/config
  $ glyn-node init my-bank

\`init\` also writes AGENTS.md, a guide for coding assistants, unless that file
exists. It never overwrites your files.`

export function createInitCommand({ io }: CommandContext): Command {
  return new Command('init')
    .description(
      'Creates an example config directory, with a bank account aggregate, two queries and glyn.yaml.',
    )
    .argument('[dir]', 'the project directory', '.')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
    .action(async (dir: string, flags: { readonly json?: boolean }) => {
      const target = join(resolve(io.cwd, dir), 'config')
      const files = await templateFiles()
      const existing = await filterExisting(files.map(file => join(target, file)))
      if (existing.length > 0) {
        const names = existing.map(file => relative(io.cwd, file))
        throw new GlynError(
          'INVALID_ARGUMENT',
          `nothing was written, because these files exist: ${names.join(', ')}; move them away or name another folder`,
          { details: { existing: names } },
        )
      }
      await copyTemplate(target, files)
      if (!(await isModule(target)) && (await writeNewFile(join(target, 'package.json'), moduleMark)))
        files.push('package.json')
      const shown = files.map(file => join(relative(io.cwd, target) || '.', file))
      const project = dirname(target)
      if (await writeAgentsGuide(project)) shown.push(relative(io.cwd, join(project, agentsFileName)))
      if (flags.json === true) return await writeJson(io.stdout, { config: target, files: shown })
      await writeLine(
        io.stdout,
        asCalled(
          io,
          `wrote ${shown.join('\n      ')}

Next:
  ${dir === '.' ? '' : `cd ${dir} && `}glyn-node dev
and in another terminal:
  glyn-node send-command bank_account acc-1 OpenAccount
  glyn-node send-command bank_account acc-1 DepositMoney amount:=100
  glyn-node query balance get id=acc-1`,
        ),
      )
    })
}

/** A node always loads plugins as ES modules, but TypeScript and editors need this package.json. */
const moduleMark = `${JSON.stringify({ private: true, type: 'module' }, null, 2)}\n`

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
