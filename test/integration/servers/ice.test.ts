// The STUN responder and the TURN credentials, with coturn's programs and with browsers.
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import puppeteer, { type LaunchOptions } from 'puppeteer-core'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { IceServer } from '../../../src/node/index.ts'
import { chromiumArgs, findChromium } from '../../browser/chromium.ts'
import { launchWithRetry } from '../../browser/launch.ts'
import { Client } from './client.ts'
import { freePort, Program, tabkeeper } from './process.ts'

const HOST = '127.0.0.1'
const SECRET = 'q3Zk+8vT/1Lm0A=='
const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-coturn-'))
const programs: Program[] = []
let turnPort: number
let stunPort: number
let turn: Required<IceServer>
let site: string

function start(line: string): Program {
  const [command = '', ...args] = line.split(' ')
  return programs[programs.push(new Program(command, args)) - 1] as Program
}

beforeAll(async () => {
  turnPort = await freePort()
  start(
    `turnserver -n -L ${HOST} -E ${HOST} -p ${turnPort} --use-auth-secret --static-auth-secret ${SECRET} -r test ` +
      `--allow-loopback-peers --no-tls --no-dtls --no-cli -l stdout --pidfile ${folder}/pid --db ${folder}/db`,
  )
  const server = tabkeeper(
    `signal --listen ${HOST}:0 --stun ${HOST}:0 --ice turn:${HOST}:${turnPort} --turn-secret ${SECRET} --token open`.split(
      ' ',
    ),
  )
  programs.push(server)
  const url = /ws:\S+/.exec((await server.prints(/ws:\S+\n/)).output)?.[0]
  const answer = await (await Client.to(`${url}?token=open`, null)).ask({ type: 'ice' })
  stunPort = answer['stunPort'] as number
  turn = (answer['iceServers'] as [typeof turn])[0]
  site = `${url?.replace('ws', 'http')}/metrics`
})
afterAll(async () => {
  await Promise.all(programs.map((one) => one.stop()))
  rmSync(folder, { recursive: true, force: true })
})

test("coturn's STUN client learns its address", async () => {
  const client = start(`turnutils_stunclient -L 127.0.0.2 -p ${stunPort} ${HOST}`)
  expect([await client.ended, client.output]).toEqual([0, expect.stringContaining('reflexive addr: 127.0.0.2:')])
})

test('coturn relays with the issued credentials, and not with a changed expiry', async () => {
  const relay = (user: string): Program =>
    start(`turnutils_uclient -y -c -n 2 -L ${HOST} -p ${turnPort} -u ${user} -w ${turn.credential} ${HOST}`)
  await relay(turn.username).prints(/tot_recv_msgs=[1-9]/)
  await relay(turn.username.replace(/^\d/, '3')).prints(/Cannot complete Allocation/)
})

const BROWSERS: Readonly<Record<string, () => Promise<LaunchOptions>>> = {
  async Chromium() {
    const { executablePath, env } = await findChromium()
    return { executablePath, env: { ...process.env, ...env }, args: [...chromiumArgs()] }
  },
  Firefox: async () => ({
    browser: 'firefox',
    executablePath: execFileSync('sh', ['-c', 'command -v firefox-esr'], { encoding: 'utf8' }).trim(),
    extraPrefsFirefox: {
      'network.connectivity-service.enabled': false,
      'network.captive-portal-service.enabled': false,
      'media.peerconnection.ice.loopback': true,
      'media.peerconnection.ice.force_interface': 'lo',
      'media.peerconnection.ice.obfuscate_host_addresses': false,
    },
  }),
}

/** Forwards datagrams to the responder from an address of its own, as a home router does. */
async function startRouter(): Promise<number> {
  const inside = createSocket('udp4')
  onTestFinished(() => void inside.close())
  inside.on('message', (request, { address, port }) => {
    const outside = createSocket('udp4').bind(0, '127.0.0.2').unref()
    outside.once('message', (response) => inside.send(response, port, address, () => outside.close()))
    outside.send(request, stunPort, HOST)
  })
  await once(inside.bind(0, HOST), 'listening')
  return inside.address().port
}

test.each(Object.entries(BROWSERS))('%s learns the address of its router', async (_, optionsOf) => {
  const urls = `stun:${HOST}:${await startRouter()}`
  const options = await optionsOf()
  const browser = await launchWithRetry(() => puppeteer.launch({ headless: true, ...options }))
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  await page.goto(site)
  const candidates = await page.evaluate(async (urls) => {
    const connection = new RTCPeerConnection({ iceServers: [{ urls }] })
    const found: string[] = []
    connection.createDataChannel('')
    await new Promise<void>((resolve) => {
      connection.onicecandidate = ({ candidate }) => {
        found.push(candidate?.candidate ?? '')
        if (candidate === null || candidate.candidate.includes('srflx')) resolve()
      }
      void connection.setLocalDescription()
    })
    return found
  }, urls)
  expect(candidates.join('\n')).toMatch(/127\.0\.0\.2 \d+ typ srflx/)
})
