// SPDX-License-Identifier: Apache-2.0
// Runs containers as processes in a closed network. A pod's volumes are directories, and the paths in its command and variables follow.
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { dirname } from 'node:path'
import { type Duplex, pipeline } from 'node:stream'
import { promisify } from 'node:util'
import type { TokenRequest } from 'kubernetes-types/authentication/v1.js'
import type { ConfigMap, Container, Pod, Volume } from 'kubernetes-types/core/v1.js'
import { ROOT } from '../../../unit/deploy/manifests.ts'
import { containerEnvironment } from '../../../unit/deploy/pod-environment.ts'
import { PREVIOUS_RELEASE } from '../../released/commits.ts'
import { buildReleased } from '../../released/program.ts'
import type { TestScope } from '../../server-process.ts'
import { CHART } from '../helm.ts'
import { IMAGE_ENTRYPOINT, IMAGE_ENVIRONMENT } from '../image-environment.ts'
import type { NamedHosts } from '../named-hosts.ts'
import { API_HOST, CORE, type ControlPlane, NAMESPACE } from './control-plane.ts'

/** The image with this tag has the program of the previous release. */
export const RELEASED_TAG = 'released'
export const ZONE_LABEL = 'topology.kubernetes.io/zone'
export const MACHINE_IP = '10.213.0.252'
const API_PORT = 6443
/** Forwards a port in the closed network to a Unix socket. */
const RELAY = `const net = require('net')
net.createServer((a) => require('stream').pipeline(a, net.connect(process.argv[1]), a, () => {})).listen(process.argv[2], () => console.log())`

export interface Sandbox {
  readonly ip: string
  /** The command prefix for the pod's network. */
  readonly prefix: readonly string[]
  /** Runs the container's command, or another as `kubectl exec` would. */
  run(container: Container, command?: readonly string[]): ChildProcess
  probe(container: Container): Promise<boolean>
  release(): void
}

export class PodRuntime {
  readonly #api: ControlPlane
  readonly #hosts: NamedHosts
  readonly #directory: string
  readonly #addresses = new Map<string, string>()
  readonly #occupied = new Set<string>()
  #assigned = 0

  constructor(api: ControlPlane, hosts: NamedHosts, directory: string) {
    this.#api = api
    this.#hosts = hosts
    this.#directory = directory
  }

  exposeApi(context: TestScope): Promise<void> {
    this.#hosts.join('api', API_HOST)
    return this.expose(context, API_PORT, () => connect(this.#api.port, '127.0.0.1'))
  }

  /** Lets pods reach a server of the test at this port of API_HOST. `open` makes a connection to the server. */
  async expose(context: TestScope, port: number, open: () => Duplex): Promise<void> {
    const socket = `${this.#directory}/${port}.socket`
    const server = createServer((client) => pipeline(client, open(), client, () => {}))
    await once(server.listen(socket), 'listening')
    const relay = spawn('ip', [...this.#hosts.commandOn('api').slice(1), process.execPath, '-e', RELAY, socket, String(port)])
    context.after(() => {
      relay.kill()
      server.close()
    })
    await once(relay.stdout, 'data')
  }

  async prepare(pod: Pod, zone: string): Promise<Sandbox> {
    const { name = '', uid, labels } = pod.metadata ?? {}
    const cwd = `${this.#directory}/${uid}`
    const volumes = new Map<string, string>()
    for (const volume of pod.spec?.volumes ?? []) volumes.set(volume.name, await this.#mount(volume, `${cwd}/volumes/${volume.name}`))
    symlinkSync(`${ROOT}dist`, `${cwd}/dist`)
    symlinkSync(`${ROOT}${CHART}/scripts`, `${cwd}/kubernetes`)
    copyFileSync(`${volumes.get('config')}/config.toml`, `${cwd}/config.toml`)
    copyFileSync(this.#api.authority.cert, `${cwd}/ca.crt`)
    const { status } = await this.#api.call<TokenRequest>('POST', `${CORE}/serviceaccounts/${pod.spec?.serviceAccountName}/token`, {})
    writeFileSync(`${cwd}/token`, status?.token ?? '')
    const { host, ip } = this.#attach(pod)
    const prefix = this.#hosts.commandOn(host)
    const fields = {
      'metadata.name': name,
      'metadata.namespace': NAMESPACE,
      'spec.nodeName': zone,
      'status.hostIP': MACHINE_IP,
      ...Object.fromEntries(Object.entries({ ...labels, [ZONE_LABEL]: zone }).map(([key, value]) => [`metadata.labels['${key}']`, value])),
    }
    const run = (container: Container, command = container.command ?? IMAGE_ENTRYPOINT): ChildProcess => {
      const relocate = (text: string): string =>
        (container.volumeMounts ?? []).reduce(
          (result, mount) => result.replace(new RegExp(`(?<=^| )${mount.mountPath}(?=/|$)`), volumes.get(mount.name) ?? ''),
          text,
        )
      const variables = Object.entries({ ...IMAGE_ENVIRONMENT, ...containerEnvironment(container, fields) })
      const isReleased = container.image?.endsWith(`:${RELEASED_TAG}`) === true && command === IMAGE_ENTRYPOINT
      const env = {
        PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
        KUBERNETES_SERVICE_HOST: API_HOST,
        KUBERNETES_SERVICE_PORT: String(API_PORT),
        SERVICE_ACCOUNT_DIRECTORY: cwd,
        ...Object.fromEntries(variables.map(([key, value]) => [key, relocate(value)])),
      }
      const words = isReleased ? command.with(1, buildReleased(PREVIOUS_RELEASE).executable) : command.map(relocate)
      return spawn('ip', [...prefix.slice(1), ...words], { cwd, env })
    }
    return { ip, prefix, run, probe: (container) => probe(prefix, container), release: () => void this.#occupied.delete(host) }
  }

  /** A restarted pod gets a new address, unless its peers find it by name: the hosts file cannot forget an alias. */
  #attach({ metadata, spec }: Pod): { readonly host: string; readonly ip: string } {
    const component = metadata?.labels?.['app.kubernetes.io/component']
    if (spec?.restartPolicy === 'Never') return { host: 'api', ip: API_HOST }
    const host = spec?.hostname ?? [1, 2].map((at) => `robustmq-broker-${at}`).find((free) => !this.#occupied.has(free)) ?? assert.fail()
    this.#occupied.add(host)
    const known = this.#addresses.get(host)
    if (known !== undefined && component !== 'engine') return { host, ip: known }
    const ip = `10.213.0.${++this.#assigned}`
    this.#addresses.set(host, ip)
    this.#hosts.join(host, ip)
    if (spec?.subdomain !== undefined)
      for (const suffix of ['', `.${NAMESPACE}.svc`]) this.#hosts.addName(host, `${host}.${spec.subdomain}${suffix}`, ip)
    return { host, ip }
  }

  /** Returns the volume's directory. That of a claim lasts as long as the claim. */
  async #mount({ persistentVolumeClaim: claim, secret, configMap }: Volume, podDirectory: string): Promise<string> {
    const read = (path: string): Promise<ConfigMap> => this.#api.call('GET', `${CORE}/${path}`)
    const directory = claim ? `${this.#directory}/${(await read(`persistentvolumeclaims/${claim.claimName}`)).metadata?.uid}` : podDirectory
    mkdirSync(directory, { recursive: true })
    if (secret === undefined && configMap === undefined) return directory
    const { data = {} } = await read(secret ? `secrets/${secret.secretName}` : `configmaps/${configMap?.name}`)
    for (const [file, content] of Object.entries(data)) writeFileSync(`${directory}/${file}`, content, secret ? 'base64' : 'utf8')
    return directory
  }
}

/** Like the kubelet, accepts any certificate. */
function probe(prefix: readonly string[], { readinessProbe, ports }: Container): Promise<boolean> {
  const { scheme, port, path } = readinessProbe?.httpGet ?? assert.fail()
  const url = `${scheme}://127.0.0.1:${ports?.find(({ name }) => name === port)?.containerPort}${path}`
  return promisify(execFile)('ip', [...prefix.slice(1), 'curl', '--fail', '--insecure', '--max-time', '5', url], {
    env: { PATH: process.env['PATH'] },
  }).then(
    () => true,
    () => false,
  )
}
