// Hosts and NAT routers in network namespaces. No namespace has a route to anything outside them. Needs root, `ip` and `nft`.
import { refusal, shell } from '../chaos/shell.ts'

export interface Host {
  readonly address: string
  /** The command that runs a program on this host. */
  readonly enter: readonly string[]
}

export interface Site {
  /** The public address of the router. */
  readonly address: string
  host(): Promise<Host>
  forward(port: number, to: Host): Promise<void>
  /** While a site is offline, its router drops every packet. */
  setOnline(isOnline: boolean): Promise<void>
}

/** Public hosts are in 10.214.0.0/24, and the hosts of a site in 10.214.n.0/24. Packets for other sites vanish. */
export async function createNatNetwork(prefix: string) {
  const spaces: string[] = []
  const ip = (space: string, line: string) => shell('ip', '-n', space, ...line.split(' '))
  const inside = (space: string, ...words: string[]) => shell('ip', 'netns', 'exec', space, ...words)

  async function addSpace(): Promise<string> {
    const space = `${prefix}-${spaces.length}`
    spaces.push(space)
    await shell('ip', 'netns', 'add', space)
    await ip(space, 'link set lo up')
    return space
  }

  async function addBridge(space: string, subnet: number, isRouter: boolean): Promise<void> {
    await ip(space, 'link add lan type bridge')
    await ip(space, `addr add 10.214.${subnet}.254/24 dev lan`)
    await ip(space, 'link set lan up')
    await inside(space, 'sh', '-c', `echo ${Number(isRouter)} > /proc/sys/net/ipv4/ip_forward`)
  }

  async function addHost(bridge: string, subnet: number) {
    const number = spaces.length
    const space = await addSpace()
    const address = `10.214.${subnet}.${number}`
    await ip(space, `link add eth0 type veth peer name port${number} netns ${bridge}`)
    await ip(bridge, `link set port${number} master lan up`)
    await ip(space, `addr add ${address}/24 dev eth0`)
    await ip(space, 'link set eth0 up')
    await ip(space, `route add 10.214.0.0/16 via 10.214.${subnet}.254`)
    return { space, number, address, enter: ['ip', 'netns', 'exec', space] }
  }

  const internet = await addSpace()
  await addBridge(internet, 0, false)

  return {
    host: (): Promise<Host> => addHost(internet, 0),
    async site(): Promise<Site> {
      const { space, number, address } = await addHost(internet, 0)
      const nft = async (rules: string): Promise<void> => void (await inside(space, 'nft', rules))
      await addBridge(space, number, true)
      await nft(`table ip router {
        chain outage { type filter hook prerouting priority -300; }
        chain ports { type nat hook prerouting priority dstnat; }
        chain out { type nat hook postrouting priority srcnat; oifname "eth0" masquerade; }
      }`)
      return {
        address,
        host: () => addHost(space, number),
        forward: (port, to) =>
          nft(`add rule ip router ports ip daddr ${address} tcp dport ${port} dnat to ${to.address}:4001`),
        setOnline: isOnline =>
          nft(isOnline ? 'flush chain ip router outage' : 'add rule ip router outage drop'),
      }
    },
    async close(): Promise<void> {
      for (const space of spaces) await refusal('ip', 'netns', 'delete', space)
    },
  }
}
