import t from 'tap'
import { onVirtualTime } from '../support/virtual-cluster.ts'

t.test('status says that an older member cannot dial a WebSocket, until it is upgraded', t =>
  onVirtualTime(t, async world => {
    await world.start('old', {}, { release: { understood: 7, needed: 6, wayBackMs: 0 } })
    const web = await world.start('web', {}, {}, ports => ({
      startMesh: async init => ({
        ...(await ports.startMesh(init)),
        addresses: () => ['/dns/example.org/tcp/443/tls/ws'],
      }),
    }))
    const notes = async () => (await web.status()).notes.filter(note => note.includes('WebSocket'))
    t.match(await notes(), [
      /node web announces only WebSocket addresses, which the older release of old cannot dial/,
    ])
    await world.stop('old')
    await world.start('old')
    await world.until(async () => (await notes()).length === 0, 'the note is gone')
  }),
)
