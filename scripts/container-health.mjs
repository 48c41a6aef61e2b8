// SPDX-License-Identifier: Apache-2.0
// The container's health check: exits with 0 if the node is ready. It finds the admin port by rerunning the node's command line with
// --print-config, which covers the file, the environment and flags.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'

const [program, ...words] = readFileSync(`/proc/${process.argv[2] ?? 1}/cmdline`, 'utf8')
  .split('\0')
  .slice(0, -1)
const settings = execFileSync(program, [...words, '--print-config'], { encoding: 'utf8' })
const [, host] = /^http_host = "(.*?)"/m.exec(settings)
const [, port] = /^http_port = (\d+)/m.exec(settings)
const address = { '0.0.0.0': '127.0.0.1', '::': '[::1]' }[host] ?? (host.includes(':') ? `[${host}]` : host)
const scheme = /^\[admin\]\n(?:.+\n)*?tls = true/m.test(settings) ? 'https' : 'http'

async function isReady() {
  const { get } = await import(`node:${scheme}`)
  // The certificate names the public host, not this address. The request carries no credentials and stays in the container.
  const [response] = await once(get(`${scheme}://${address}:${port}/health/ready`, { rejectUnauthorized: false }), 'response')
  return response.resume().statusCode === 200
}

// Port 0 disables the admin server, so only the existence of the process can be checked.
const isHealthy = port === '0' || (await isReady())
process.exitCode = isHealthy ? 0 : 1
