import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort, Program } from './process.ts'

const GUIDE = new URL('../../../docs/reference/hosting.md', import.meta.url)

export interface Balancer {
  readonly url: string
  end(): Promise<void>
}

/** Runs nginx with the configuration of the guide, without TLS, before these ports. */
export async function startNginx(ports: readonly number[], balance: 'hash' | 'round robin'): Promise<Balancer> {
  const guide = /```nginx\n(.*?)```/s.exec(readFileSync(GUIDE, 'utf8'))?.[1] ?? ''
  const [folder, port] = [mkdtempSync(join(tmpdir(), 'tabkeeper-nginx-')), await freePort()]
  const site = guide
    .replace(/( *server \S+:8787 (.*);\n)+/, (_, __, terms) =>
      ports.map((one) => `server 127.0.0.1:${one} ${terms};\n`).join(''),
    )
    .replace('listen 443 ssl', `listen 127.0.0.1:${port}`)
    .replace(/^ *ssl_.*$/gm, '')
    .replace(/^ *hash .*$/m, (line) => (balance === 'hash' ? line : ''))
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid pid; error_log stderr notice;
    events { worker_connections 4096; }
    http { ${temporary.join(' ')} ${site} }`,
  )
  const program = existsSync('/usr/sbin/nginx') ? '/usr/sbin/nginx' : 'nginx'
  const nginx = await new Program(program, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr']).prints(/getrlimit|OS: /)
  return {
    url: `ws://127.0.0.1:${port}/`,
    async end() {
      await nginx.stop()
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
