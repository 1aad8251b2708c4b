// Generates the table in docs/settings.md from the options of `start` and the settings schemas. `npm run settings`
// writes it.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createStartCommand } from '../src/cli/commands/start.ts'
import { processIo } from '../src/cli/io.ts'
import { nodeSettingNames } from '../src/cli/node-setting-names.ts'
import { allowedFor, toFileKey } from '../src/cli/settings.ts'
import { variableOf } from '../src/cli/variables.ts'

const page = join(import.meta.dirname, '..', 'docs', 'settings.md')
const table = /(?<=<!-- `npm run settings` writes this table -->\n).*?(?=\n\n|\n$)/s

/** Matches settings with a range. For the others, the description and the node's error messages say what is allowed. */
const limited = /^(?:an? (?:whole |odd )?number from |a time of )/

/** Returns the page with an up-to-date table. */
export function settingsPage(): string {
  const { options } = createStartCommand({ io: processIo(), setExitCode() {} })
  const rows = nodeSettingNames.map(name => {
    const description = options.find(({ long }) => long === `--${name}`)?.description
    if (description === undefined) throw new Error(`start has no option --${name}, which is a setting`)
    const [, text = description, value = ''] = /^(.*) \(default: (.*)\)$/.exec(description) ?? []
    const names = [`--${name}`, variableOf(name), toFileKey(name)].map(one => `\`${one}\``)
    const about = text.replace(/^required, .*?: /, '')
    const allowed = allowedFor(name)
    const limits = limited.test(allowed) ? ` (${allowed.replace(limited, '').replace(/: .*/, '')})` : ''
    return [...names, name === 'topic' ? 'required' : value && `\`${value}\``, `${about}${limits}`]
  })
  const head = [['flag', 'variable', 'in `glyn.yaml`', 'default', 'is'], Array(5).fill('---')]
  const lines = [...head, ...rows].map(cells => `| ${cells.join(' | ')} |`)
  return readFileSync(page, 'utf8').replace(table, () => lines.join('\n'))
}

if (import.meta.main) writeFileSync(page, settingsPage())
