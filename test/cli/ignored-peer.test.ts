// A command without `--peer` does not silently use a local node while GLYN_PEER names another.
import t from 'tap'
import { createFolder, runCli } from '../support/memory-io.ts'

t.test('the command warns, unless a node is named or it prints JSON', async t => {
  const cwd = await createFolder(t)
  const stderrOf = async (line: string): Promise<string> =>
    (await runCli(cwd, line.split(' '), { env: { GLYN_PEER: 'node-1.invalid:4001' } })).err
  for (const line of ['handlers', 'backup bank.backup', 'delete order o-1 --yes'])
    t.match(await stderrOf(line), /^warning: .* ignores GLYN_PEER and uses .*data/, line)
  for (const line of ['handlers --data-dir a', 'handlers --json'])
    t.notMatch(await stderrOf(line), /GLYN_PEER/, line)
})
