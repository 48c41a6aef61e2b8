// SPDX-License-Identifier: Apache-2.0
// Health check of the container: exit code 0 when the node serves. The admin port is the one that the node itself was configured with, by
// file, environment or command line: the same command line with --print-config tells.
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

// Port 0 turns the admin server off: then that the process is there is all that can be said.
const isHealthy = port === '0' || (await isReady())
process.exitCode = isHealthy ? 0 : 1
