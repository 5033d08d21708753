import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { Writable } from 'node:stream'
import { fileURLToPath } from 'node:url'

const PREFIX = 'tabkeeper'
const SWITCH = 'switch'

/** What a home's router does with UDP. A `symmetric` one uses another port for each destination. */
export type Firewall = 'ordinary' | 'symmetric' | 'noUdp'

/**
 * Devices on one network. Each is a network namespace, and a bridge in a namespace of its own joins
 * them, so that nothing of it is visible outside. Each has a default route, without which a browser
 * gathers no candidates.
 */
export class Network {
  readonly #devices: readonly string[]
  /** For each device, those whose packets it does not receive. */
  readonly #deaf = new Map<string, Set<string>>()
  /** The router of each device that is behind one. */
  readonly #routers = new Map<string, string>()
  readonly #label: string
  #subnets = 0
  /** The standard input of the delay line. */
  #lineInput: Writable | null = null

  /** `label` distinguishes the networks of one process. */
  constructor(devices: readonly string[], label = '') {
    this.#label = label
    this.#devices = devices
    removeLeftovers()
    try {
      this.#add(SWITCH)
      inside(this.space(SWITCH), 'ip', 'link', 'add', 'br0', 'type', 'bridge')
      inside(this.space(SWITCH), 'ip', 'link', 'set', 'br0', 'up')
      for (const device of devices) this.#attach(device)
    } catch (error) {
      this.remove()
      throw error
    }
  }

  /** The namespace's name. */
  space(device: string): string {
    return `${PREFIX}-${process.pid}-${this.#label}${device}`
  }

  address(device: string): string {
    return `10.77.0.${this.#devices.indexOf(device) + 1}`
  }

  /** The command and arguments that run `command` on a device. */
  on(device: string, ...command: readonly string[]): readonly [string, readonly string[]] {
    return ['ip', ['netns', 'exec', this.space(device), ...command]]
  }

  /**
   * Replaces the bridge by a line that delays each packet by `ms` milliseconds. `mbit` is the
   * rate of each uplink, and `loss` the share of packets that are lost. To be called before
   * anything runs on the devices. Needs Python.
   */
  async delay(ms: number, { mbit = 100_000, loss = 0 } = {}): Promise<void> {
    const script = fileURLToPath(new URL('./delay-line.py', import.meta.url))
    const [command, args] = this.on(SWITCH, 'python3', script, ...[this.#devices.length, ms, mbit, loss].map(String))
    const line = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#lineInput = line.stdin
    await new Promise((resolve, reject) => {
      line.stdout.once('data', resolve)
      line.once('exit', () => reject(new Error('The delay line could not start.')))
    })
    for (const [index, device] of this.#devices.entries()) {
      inside(this.space(device), 'ip', 'link', 'del', 'e0')
      inside(this.space(SWITCH), 'ip', 'link', 'set', `t${index + 1}`, 'netns', this.space(device), 'name', 'e0')
      this.#configure(device)
    }
  }

  /** Sets the rate of a device's uplink and of its downlink, in Mbit/s. Needs `delay`. */
  limit(device: string, mbit: number): void {
    if (this.#lineInput === null) throw new Error('Call `delay` before `limit`.')
    this.#lineInput.write(`${this.#devices.indexOf(device) + 1} ${mbit}\n`)
  }

  /** Adds a device behind `router`, which masquerades it and admits only answers to its packets. */
  addHome(home: string, router: string, firewall: Firewall): void {
    this.#routers.set(home, router)
    this.#add(home)
    this.#ip(router, `link add lan type veth peer name e0 netns ${this.space(home)}`, 'link set lan up')
    this.#ip(home, 'link set e0 addrgenmode none', 'link set e0 up')
    inside(this.space(router), 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward')
    this.setFirewall(home, firewall)
    this.move(home)
  }

  setFirewall(home: string, firewall: Firewall): void {
    const rules = [
      'add table ip home',
      'delete table ip home',
      'add table ip home',
      'add chain ip home own { type filter hook input priority 0; policy drop; }',
      'add chain ip home through { type filter hook forward priority 0; }',
      'add rule ip home through iifname e0 ct state != established drop',
      firewall === 'noUdp' ? 'add rule ip home through meta l4proto udp drop' : '',
      'add chain ip home leaving { type nat hook postrouting priority 100; }',
      `add rule ip home leaving oifname e0 masquerade ${firewall === 'symmetric' ? 'fully-random' : ''}`,
    ]
    execFileSync(...this.on(this.#routers.get(home) as string, 'nft', '-f', '-'), { input: `${rules.join('\n')}\n` })
  }

  /** Gives a home new private and public addresses, as when a phone leaves Wi-Fi. Needs `delay`. */
  move(home: string): void {
    const router = this.#routers.get(home) as string
    const subnet = ++this.#subnets
    const outer = this.address(router).replace('.0.', `.${subnet}.`)
    const inner = `10.79.${subnet}`
    this.#ip(router, 'addr flush dev e0', `addr add ${outer}/16 dev e0`, 'route replace default dev e0')
    this.#ip(router, 'addr flush dev lan', `addr add ${inner}.199/24 dev lan`)
    this.#ip(
      home,
      'addr flush dev e0',
      `addr add ${inner}.200/24 dev e0`,
      `route replace default via ${inner}.199 congctl cubic`,
    )
  }

  #ip(device: string, ...commands: readonly string[]): void {
    for (const command of commands) execFileSync('ip', ['-n', this.space(device), ...command.split(' ')])
  }

  /** The bytes that the device has sent, with the headers of its packets. */
  sentBy(device: string): number {
    const [command, args] = this.on(device, 'cat', '/sys/class/net/e0/statistics/tx_bytes')
    return Number(execFileSync(command, args, { encoding: 'utf8' }))
  }

  /** From now on `to` gets no packet of `from`. */
  cutOneWay(from: string, to: string): void {
    const deaf = this.#deaf.get(to) ?? new Set()
    this.#deaf.set(to, deaf.add(from))
    this.#apply(to)
  }

  cut(a: string, b: string): void {
    this.cutOneWay(a, b)
    this.cutOneWay(b, a)
  }

  /** Ends all cuts. */
  heal(): void {
    const deaf = [...this.#deaf.keys()]
    this.#deaf.clear()
    for (const device of deaf) this.#apply(device)
  }

  /**
   * Ends all processes on the devices, and removes the devices. It is synchronous, so that it works
   * while this process ends.
   */
  remove(): void {
    for (const device of [...this.#routers.keys(), ...this.#devices, SWITCH]) removeSpace(this.space(device))
  }

  #add(device: string): void {
    execFileSync('ip', ['netns', 'add', this.space(device)])
    inside(this.space(device), 'ip', 'link', 'set', 'lo', 'up')
  }

  #attach(device: string): void {
    this.#add(device)
    const [here, port] = [this.space(device), `p-${device}`]
    inside(this.space(SWITCH), 'ip', 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'e0', 'netns', here)
    inside(this.space(SWITCH), 'ip', 'link', 'set', port, 'master', 'br0', 'up')
    this.#configure(device)
  }

  #configure(device: string): void {
    const here = this.space(device)
    // There is no IPv6, because a cut names IPv4 addresses.
    inside(here, 'ip', 'link', 'set', 'e0', 'addrgenmode', 'none')
    inside(here, 'ip', 'addr', 'add', `${this.address(device)}/24`, 'dev', 'e0')
    inside(here, 'ip', 'link', 'set', 'e0', 'up')
    inside(here, 'ip', 'route', 'add', 'default', 'via', '10.77.0.254')
  }

  #apply(device: string): void {
    const rules = [...(this.#deaf.get(device) ?? [])].map((from) => `ip saddr ${this.address(from)} drop;`)
    const chain = `chain hears { type filter hook input priority 0; ${rules.join(' ')}\n}`
    const table = rules.length === 0 ? '' : `table inet cuts {\n${chain}\n}\n`
    const [command, args] = this.on(device, 'nft', '-f', '-')
    execFileSync(command, args, { input: `add table inet cuts\ndelete table inet cuts\n${table}` })
  }
}

const inside = (space: string, ...command: readonly string[]): void =>
  void execFileSync('ip', ['netns', 'exec', space, ...command])

function removeSpace(space: string): void {
  const { stdout } = spawnSync('ip', ['netns', 'pids', space], { encoding: 'utf8' })
  for (const pid of stdout.split('\n').map(Number).filter(Boolean)) {
    try {
      process.kill(pid, 'SIGKILL')
    } catch {
      // The process has just ended by itself.
    }
  }
  spawnSync('ip', ['netns', 'del', space], { stdio: 'ignore' })
}

/** Removes the devices of runs that were killed. */
function removeLeftovers(): void {
  const spaces = execFileSync('ip', ['netns', 'list'], { encoding: 'utf8' }).split('\n')
  for (const line of spaces) {
    const [space = ''] = line.split(' ')
    const [, pid] = new RegExp(`^${PREFIX}-(\\d+)-`).exec(space) ?? []
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) removeSpace(space)
  }
}
