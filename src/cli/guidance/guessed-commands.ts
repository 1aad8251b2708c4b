// The words that people try as commands, and what they mean here.
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Io, writeLine } from '../io.ts'

const byWord = (rows: Readonly<Record<string, string>>): ReadonlyMap<string, string> =>
  new Map(Object.entries(rows).flatMap(([meant, words]) => words.split(' ').map(word => [word, meant])))

/** The commands that take the same arguments as the guess. */
export const synonyms = byWord({
  'send-command': 'send command cmd execute exec dispatch',
  state: 'get show load inspect',
  events: 'history tail',
  story: 'trace',
  query: 'ask read',
  queries: 'projections',
  processes: 'workflows sagas timers',
  members: 'nodes peers cluster',
  status: 'health info ps',
  start: 'run serve up',
  init: 'new',
  stats: 'aggregates',
})

/** What to do instead of a command that does not exist. */
export const explanations = byWord({
  'Did you mean this?\n  glyn-node --version': 'version',
  'A node serves the dashboard at the address in --http:\n  glyn-node start --http 127.0.0.1:8080':
    'dashboard ui web open',
  'Stop a node with Ctrl-C or SIGTERM, and run the same command to start it again.': 'stop down restart',
  'A node writes its log to stderr. To follow the events:\n  glyn-node events --follow': 'log logs',
  'To join a cluster, start a node with the address of a member:\n  glyn-node start --data-dir node-2 --bootstrap <address>':
    'join',
})

/** Subcommands of other programs, which name what a command does here without any. */
export const needlessWords = /^(list|ls|show|get|status|create|new|now|run)$/

/** `backup list` writes a file named `list`, and scripts may rely on that, so this only warns. */
export async function warnOfFileName(io: Io, command: string, word: string): Promise<void> {
  const isSubcommand = needlessWords.test(word) || /^(help|info|check|restore|import)$/.test(word)
  if (!isSubcommand || existsSync(resolve(io.cwd, word))) return
  const made = command === 'init' ? 'folder' : 'file'
  const lines = [
    `warning: "${word}" is not a subcommand of ${command}, so it names the new ${made}.`,
    meantBy(command, word),
  ]
  await writeLine(io.stderr, lines.join('\n'))
}

function meantBy(command: string, word: string): string {
  if (word === 'restore') return 'To restore a backup:\n  glyn-node restore <file> --data-dir <dir>'
  if (word === 'import') return 'To import events:\n  glyn-node import <file>'
  if (command === 'backup' && word === 'status')
    return 'To see whether a backup is overdue:\n  glyn-node status'
  if (command === 'backup' && /^(list|ls|show|info|check)$/.test(word))
    return 'Backups are ordinary files. To check one and see what it holds:\n  glyn-node backup verify <file>'
  return `To see how the command is used:\n  ${['glyn-node', command, '-h'].join(' ')}`
}
