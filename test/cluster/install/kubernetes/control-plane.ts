// SPDX-License-Identifier: Apache-2.0
// A private Kubernetes control plane on loopback: etcd, the API server and the controller manager.

import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { ROOT } from '../../../unit/deploy/manifests.ts'
import { Authority, readPair } from '../../certificates.ts'
import { until } from '../../eventually.ts'
import { freePort } from '../../free-ports.ts'
import { rememberLog } from '../../node-logs.ts'

const missing = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kubectl', 'helm'].find(
  (program) => spawnSync('sh', ['-c', `command -v ${program}`]).status !== 0,
)
export const withoutKubernetes: string | false = missing === undefined ? false : `there is no ${missing} command here`

export const NAMESPACE = 'messaging'
export const CORE = `/api/v1/namespaces/${NAMESPACE}`
/** The address at which pods reach the API server, within their closed network. */
export const API_HOST = '10.213.0.250'
const CONTROLLERS = 'statefulset,deployment,replicaset,job,disruption,garbagecollector,serviceaccount,pvc-protection,endpointslice'

/** Collects the output of a process, and shows its end if the test fails. */
export function logOf(name: string, child: ChildProcess): () => string {
  const chunks: unknown[] = []
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => chunks.push(chunk))
  const read = (): string => chunks.join('')
  rememberLog(name, read)
  return read
}

export class ControlPlane {
  readonly authority: Authority
  port = 0
  readonly #directory: string
  readonly #processes: ChildProcess[] = []
  #agent: Agent | undefined

  constructor(directory: string) {
    this.#directory = directory
    this.authority = new Authority(directory)
  }

  async start(): Promise<void> {
    this.port = await freePort()
    const [etcd, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
    const server = this.authority.issue('api', { names: `IP:127.0.0.1,IP:${API_HOST}` })
    const admin = this.authority.issue('admin', { subject: '/O=system:masters/CN=admin' })
    this.#agent = new Agent({ ...readPair(admin), ca: readFileSync(this.authority.cert), keepAlive: true })
    const kubeconfig = {
      clusters: [{ name: 'test', cluster: { server: `https://127.0.0.1:${this.port}`, 'certificate-authority': this.authority.cert } }],
      users: [{ name: 'test', user: { 'client-certificate': admin.cert, 'client-key': admin.key } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: NAMESPACE } }],
      'current-context': 'test',
    }
    writeFileSync(this.#environment.KUBECONFIG, JSON.stringify(kubeconfig), { mode: 0o600 })
    this.#spawn('etcd', { 'data-dir': 'etcd', 'listen-client-urls': etcd, 'advertise-client-urls': etcd, 'listen-peer-urls': peer })
    this.#spawn('kube-apiserver', {
      'etcd-servers': etcd,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'secure-port': this.port,
      'tls-cert-file': server.cert,
      'tls-private-key-file': server.key,
      'client-ca-file': this.authority.cert,
      'authorization-mode': 'RBAC',
      'service-cluster-ip-range': '10.96.0.0/24',
      'service-account-issuer': 'https://127.0.0.1',
      'service-account-key-file': server.cert,
      'service-account-signing-key-file': server.key,
    })
    await until(() => this.call('GET', '/readyz').catch(() => false), { what: 'the API server is ready', intervalMs: 500 })
    this.#spawn('kube-controller-manager', {
      kubeconfig: this.#environment.KUBECONFIG,
      controllers: CONTROLLERS,
      'leader-elect': false,
      'secure-port': 0,
    })
    await this.call('POST', '/api/v1/namespaces', {
      metadata: { name: NAMESPACE, labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } },
    })
    await until(() => this.call('GET', `${CORE}/serviceaccounts/default`).catch(() => false), { what: 'the controllers run' })
  }

  stop(): void {
    for (const child of this.#processes) child.kill('SIGKILL')
    this.#agent?.destroy()
  }

  /** Calls the API as an administrator. Rejects with `status` unless that is 2xx. */
  async call<T>(method: string, path: string, object?: unknown): Promise<T> {
    const headers = { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' }
    const sent = request({ host: '127.0.0.1', port: this.port, method, path, headers, agent: this.#agent }).end(JSON.stringify(object))
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const [status, body] = [response.statusCode ?? 0, await text(response)]
    if (status >= 300) throw Object.assign(new Error(`${method} ${path}: ${body}`), { status })
    return (response.headers['content-type'] === 'application/json' ? JSON.parse(body) : body) as T
  }

  async list<T>(path: string): Promise<readonly T[]> {
    return (await this.call<{ readonly items: readonly T[] }>('GET', path)).items
  }

  /** Runs commands in the repository. `kubectl` and `helm` know no cluster but this one. */
  async shell(commands: string): Promise<string> {
    const running = promisify(execFile)('bash', ['-eo', 'pipefail', '-c', commands], { cwd: ROOT, env: this.#environment })
    this.#processes.push(running.child)
    return (await running).stdout
  }

  get #environment() {
    return { PATH: process.env['PATH'], HOME: this.#directory, KUBECONFIG: `${this.#directory}/kubeconfig` }
  }

  #spawn(program: string, options: Readonly<Record<string, string | number | boolean>>): void {
    const words = Object.entries(options).map(([name, value]) => `--${name}=${value}`)
    const child = spawn(program, words, { cwd: this.#directory, env: this.#environment })
    logOf(program, child)
    this.#processes.push(child)
  }
}
