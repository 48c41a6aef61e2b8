// SPDX-License-Identifier: Apache-2.0
// MQTT with passwords, TLS and ACL rules, beside Mosquitto.
import assert from 'node:assert/strict'
import { once as onceEvent } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { Authority, type IssuedPair } from '../../../cluster/certificates.ts'
import { PASSWORD } from '../../../cluster/connector-api.ts'
import { eventually } from '../../../cluster/eventually.ts'
import { RawClient } from '../../../cluster/raw-client.ts'
import { EXECUTABLE, temporaryDirectory } from '../../../cluster/server-process.ts'
import { ScramClient } from '../../../suite/scram-client.ts'
import { command } from '../clients/command.ts'
import { burstsOf, Device, type DeviceOptions, publish, spread } from '../clients/mqtt.ts'
import { counting, once, type Run, row, type Suite, times, unique } from '../operation.ts'
import { mosquitto } from '../peers.ts'
import { Robustmq } from '../robustmq.ts'
import { relay } from './mqtt.ts'

const USER_COUNT = 200
const ZONE_COUNT = 1000
const GREETING = burstsOf([{ topic: 'hello', qos: 0 }])

/** Both servers use the certificate that the suite's configuration has issued. */
let certificate: IssuedPair & { readonly ca: Buffer }

async function visit(run: Run, options: DeviceOptions): Promise<void> {
  const device = await Device.connect(run, options)
  await device.publish(GREETING)
  await device.disconnect()
}

async function mosquittoSettings(directory: string, tlsPort: number): Promise<readonly string[]> {
  const [users, rules] = [join(directory, 'users'), join(directory, 'rules')]
  writeFileSync(users, times(USER_COUNT, (at) => `user${at}:${PASSWORD}\n`).join(''))
  await command(['mosquitto_passwd', '-U', users])
  writeFileSync(rules, times(ZONE_COUNT, (at) => `topic readwrite zone${at}/#\n`).join(''))
  return [
    `password_file ${users}`,
    `acl_file ${rules}`,
    `listener ${tlsPort} 127.0.0.1`,
    `certfile ${certificate.cert}`,
    `keyfile ${certificate.key}`,
  ]
}

export const MQTT_SECURITY: Suite = {
  name: 'mqtt-security',
  peer: mosquitto(mosquittoSettings),
  config(scope) {
    const authority = new Authority(temporaryDirectory(scope))
    const pair = authority.issue('broker')
    certificate = { ...pair, ca: readFileSync(authority.cert) }
    return { tls: pair, security: { allow_anonymous: true, acl_default: 'allow' } }
  },
  rows: [
    row('tls-connect', 'connection', [1, 'at a time'], async (run) => {
      const secureVisit = async (): Promise<void> => {
        const stream = connect({ host: '127.0.0.1', port: run.server.port('tls'), ca: certificate.ca }).setNoDelay()
        await onceEvent(stream, 'secureConnect')
        await visit(run, { stream })
      }
      return counting(run.size, () => Promise.all(times(run.size, secureVisit)))
    }),
    row('login', 'connection', [USER_COUNT / 10, 'returning users'], async (run) => {
      const { server, size } = run
      const nameOf = (index: number): string => (server instanceof Robustmq ? server.qualified(`user${index}`) : `user${index}`)
      const logIn = (index: number): Promise<void> => visit(run, { username: nameOf(index), password: Buffer.from(PASSWORD) })
      if (server instanceof Robustmq) {
        const hashed = await server.fixture('hash', () =>
          command([process.execPath, EXECUTABLE, '--hash-password'], { input: `${PASSWORD}\n` }),
        )
        const passwordHash = /[^\s"]+(?="?\s*$)/.exec(hashed)?.[0]
        await server.populate('users', size, async (index) => {
          await server.api('POST', '/users', { username: `user${index}`, passwordHash, allowAnonymous: !server.login })
          await logIn(index)
        })
      }
      let count = 0
      return once(() => logIn(count++ % size))
    }),
    row<Robustmq>(
      'scram',
      'connection',
      [1, 'at a time'],
      async ({ server, size }) => {
        const username = server.qualified('scram')
        await server.fixture('scram', () =>
          server.api('POST', '/users', { username: 'scram', password: PASSWORD, allowAnonymous: !server.login }),
        )
        const authenticate = async (): Promise<void> => {
          const [raw, authenticationMethod] = [await RawClient.open(server.port('mqtt'), 5), 'SCRAM-SHA-256' as const]
          const client = new ScramClient(authenticationMethod, username, PASSWORD)
          const properties = { authenticationMethod, authenticationData: client.first() }
          raw.send({ cmd: 'connect', protocolVersion: 5, clientId: unique('device-'), properties })
          const challenge = (await raw.next('auth')).properties?.authenticationData ?? assert.fail()
          raw.send({ cmd: 'auth', reasonCode: 0x18, properties: { authenticationMethod, authenticationData: client.final(challenge) } })
          assert.ok(client.trusts((await raw.next('connack')).properties?.authenticationData))
          await raw.disconnect()
        }
        return counting(size, () => Promise.all(times(size, authenticate)))
      },
      {
        baseline: {
          name: 'no login',
          prepare: async (run: Run) => counting(run.size, () => Promise.all(times(run.size, () => visit(run, {})))),
        },
      },
    ),
    row('acl', 'message', [500, 'topics'], async (run) => {
      const { server, size } = run
      if (server instanceof Robustmq) {
        const put = (name: string, rule: object) => server.api('PUT', `/rules/${name}`, { action: 'all', ...rule })
        const allow = (at: number) =>
          put(`zones${at}`, { order: 1, permission: 'allow', topics: times(10, (last) => `zone${10 * at + last}/#`) })
        await server.populate('rules', ZONE_COUNT / 10, allow)
        await server.fixture('denial', () => put('others', { order: 2, permission: 'deny', topics: ['+/+'] }))
      }
      await eventually(() => assert.rejects(publish(run, [{ topic: 'elsewhere/1' }])))
      return await relay(run, 'zone500/#', burstsOf(spread('zone500', 5000, size)), 5000)
    }),
  ],
}
