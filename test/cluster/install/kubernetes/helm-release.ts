// SPDX-License-Identifier: Apache-2.0
// The release `robustmq` on a private control plane, as its operator sees it.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { Container, Pod } from 'kubernetes-types/core/v1.js'
import type { ClusterStatus } from '../../../../src/cli/cluster/cluster-inspector.ts'
import { ROOT } from '../../../unit/deploy/manifests.ts'
import { eventually } from '../../eventually.ts'
import { PREVIOUS_RELEASE } from '../../released/commits.ts'
import { type TestScope, temporaryDirectory } from '../../server-process.ts'
import { CHART } from '../helm.ts'
import { NamedHosts } from '../named-hosts.ts'
import type { Broker } from '../stored-messages.ts'
import { CORE, ControlPlane, NAMESPACE } from './control-plane.ts'
import { Kubelet } from './kubelet.ts'
import { PodRuntime } from './pod-runtime.ts'

export const NO_HOSTS = 'hosts of their own take Linux, root and iproute2'
/** Slow Raft timers let ten processes share a small machine. */
export const CONFIG = 'security.allow_anonymous = true\nmeta = { heartbeat_interval = "500ms", election_timeout = "5s" }\n'
export const PATIENCE = { timeoutMs: 180_000, intervalMs: 500 }

export const podNames = (set: string, count: number): readonly string[] => Array.from({ length: count }, (_, at) => `${set}-${at + 1}`)

/** The first code block under a heading of the chart's manual. */
export function example(heading: string): string {
  const manual = ['start/helm.md', 'operate/kubernetes.md'].map((page) => readFileSync(`${ROOT}docs/${page}`, 'utf8')).join('')
  return new RegExp(`# ${heading}\\n.*?\`\`\`\\w*\\n(.*?)\\n\`\`\``, 's').exec(manual)?.[1] ?? assert.fail(heading)
}

export class HelmRelease {
  readonly directory: string
  readonly hosts: NamedHosts
  readonly api: ControlPlane
  readonly kubelet: Kubelet
  readonly runtime: PodRuntime

  /** `nodes` are all the pods that will ever run RobustMQ; with none, only Jobs run. Returns undefined without network namespaces. */
  static async open(context: TestScope, nodes: readonly string[] = []): Promise<HelmRelease | undefined> {
    const hosts = NamedHosts.open(context, ['api', ...nodes])
    if (hosts === undefined) return undefined
    const release = new HelmRelease(context, hosts, nodes.length > 0)
    await release.api.start()
    await release.api.call('POST', `${CORE}/secrets`, { metadata: { name: 'robustmq' }, stringData: { 'config.toml': CONFIG } })
    await release.runtime.exposeApi(context)
    await release.kubelet.start()
    return release
  }

  private constructor(context: TestScope, hosts: NamedHosts, runsNodes: boolean) {
    context.after(() => this.kubelet.stop().then(() => this.api.stop()))
    this.hosts = hosts
    this.directory = temporaryDirectory(context)
    this.api = new ControlPlane(this.directory)
    this.runtime = new PodRuntime(this.api, hosts, this.directory)
    this.kubelet = new Kubelet(this.api, this.runtime, runsNodes)
  }

  /** Unpacks `deploy` of the previous release, and returns where this path of it is. */
  async released(path = CHART): Promise<string> {
    await this.api.shell(`git archive ${PREVIOUS_RELEASE} deploy | tar -x -C ${this.directory}`)
    return `${this.directory}/${path}`
  }

  /** Runs commands, and waits for the pods. */
  async change(commands: string): Promise<void> {
    await this.api.shell(commands)
    await this.settle()
  }

  /** Rejects with the messages of Helm and of the scale-down Job. */
  async upgrade(values: string, chart = CHART): Promise<void> {
    await this.api.shell(`helm upgrade robustmq ${chart} --reuse-values --set ${values}`).catch((cause: Error) => {
      throw new Error(cause.message + this.jobLog('scale-down'), { cause })
    })
  }

  apply(values: string, chart = CHART): Promise<string> {
    return this.api.shell(`helm template robustmq ${chart} --namespace ${NAMESPACE} --set ${values} | kubectl apply -f -`)
  }

  jobLog(job: 'scale-down' | 'rollout'): string {
    return this.kubelet.latest(`robustmq-${job}`)?.log?.() ?? ''
  }

  untilLogged(job: 'scale-down' | 'rollout', line: RegExp): Promise<void> {
    return eventually(() => assert.match(this.jobLog(job), line), PATIENCE)
  }

  /** Waits until every workload has exactly its pods, ready and up to date. */
  settle(): Promise<void> {
    return eventually(async () => {
      for (const kind of ['statefulsets', 'deployments'])
        for (const { metadata, spec, status } of await this.api.list<StatefulSet>(`/apis/apps/v1/namespaces/${NAMESPACE}/${kind}`))
          assert.deepEqual(
            [status?.observedGeneration, status?.replicas, status?.updatedReplicas, status?.availableReplicas],
            [metadata?.generation, spec?.replicas, spec?.replicas, spec?.replicas],
          )
    }, PATIENCE)
  }

  /** The ids of the volume claims, by name. */
  async claims(): Promise<Readonly<Record<string, string>>> {
    return Object.fromEntries(
      (await this.api.list<Pod>(`${CORE}/persistentvolumeclaims`)).map(({ metadata }) => [metadata?.name, metadata?.uid]),
    )
  }

  /** Since the last call, exactly these pods with data were stopped, each while all others were ready. */
  assertStoppedSingly(pods: readonly string[]): void {
    assert.deepEqual(this.kubelet.stops.splice(0).map(String).sort(), pods.toSorted())
  }

  broker(name: string): Broker {
    return { prefix: this.hosts.commandOn(name), port: 1883 }
  }

  /** As `kubectl exec` in the first voter. */
  ctl(...words: readonly string[]): Promise<string> {
    return this.exec(this.kubelet.latest('robustmq-1') ? 'robustmq-1' : 'robustmq-meta-1', 'ctl', 'cluster', ...words)
  }

  /** Runs `robustmq` with the pod's configuration, as `kubectl exec` does. */
  async exec(name: string, ...words: readonly string[]): Promise<string> {
    const { pod, sandbox } = this.kubelet.latest(name) ?? assert.fail()
    const command = ['node', 'dist/roles/robustmq.cjs', ...words, '--config', 'config.toml']
    const child = sandbox?.run(pod.spec?.containers[0] as Container, command) ?? assert.fail()
    const [output, errors] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'exit')])
    assert.equal(child.exitCode, 0, output + errors)
    return output
  }

  /** Waits until every node answers. */
  status(): Promise<ClusterStatus> {
    return eventually(async () => {
      const status = JSON.parse(await this.ctl('status', '--json')) as ClusterStatus
      assert.deepEqual(
        status.nodes.flatMap(({ problem }) => problem ?? []),
        [],
      )
      return status
    }, PATIENCE)
  }
}
