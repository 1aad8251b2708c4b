// `keygen` generates the secret that the nodes of one mesh share.
import { resolve } from 'node:path'
import { Command } from 'commander'
import { GlynError, messageOf } from '../../core/errors.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import { createSwarmKey } from '../../platform/swarm-key.ts'
import { writeNewFile } from '../../platform/write-new-file.ts'
import { type CommandContext, writeJson, writeLine } from '../io.ts'

const examples = `
Examples:
  $ glyn-node keygen /etc/glyn/swarm.key

  # Write swarm.key, and start a node with it
  $ glyn-node keygen
  $ glyn-node start --topic bank_events --listen 0.0.0.0:4001 --secret-file swarm.key

Copy the file to every node over a secure channel. Anyone who has it can join
the cluster. See docs/operate/security.md.`

export function createKeygenCommand({ io }: CommandContext): Command {
  return new Command('keygen')
    .description('Generates the cluster secret. A node needs it to listen on an address other than loopback.')
    .argument('[file]', 'the file to create, which must not exist', 'swarm.key')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
    .action(async (file: string, flags: { readonly json?: boolean }) => {
      const path = resolve(io.cwd, file)
      const isWritten = await writeNewFile(path, createSwarmKey(), 0o600).catch((cause: unknown) => {
        throw new GlynError('INVALID_ARGUMENT', `${file} cannot be written: ${messageOf(cause)}`, { cause })
      })
      if (!isWritten)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `${file} already exists, and nodes may be using it. Name another file`,
        )
      if (flags.json === true) return await writeJson(io.stdout, { file: path })
      await writeLine(
        io.stdout,
        `wrote ${file}; copy it to every node and start them with --secret-file ${quoted(file)}`,
      )
    })
}
