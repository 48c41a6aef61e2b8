// SPDX-License-Identifier: Apache-2.0
// The Helm chart as rendered: its objects are valid, bad values are refused, and deploy/kubernetes is its current output.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { parse } from '@marcbachmann/cel-js'
import type { ValidatingAdmissionPolicy } from 'kubernetes-types/admissionregistration/v1.js'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import { parseAllDocuments, parse as parseYaml } from 'yaml'
import { type Manifest, manifestsIn, ofKind, ROOT, typeErrors, workloadsOf } from '../../unit/deploy/manifests.ts'
import { ROLLING_UPGRADE_FROM } from '../released/commits.ts'
import { CHART, helm, render, withoutHelm } from './helm.ts'

const EVERYTHING = [
  ...[
    'engines.replicas=4',
    'brokers.replicas=1',
    'zones.enabled=true',
    'storageClass=fast',
    'secretName=other',
    'service.type=LoadBalancer',
  ],
  ...['listeners.kafka=true', 'listeners.amqp=true', 'listeners.rocketmq=true', 'image.pullPolicy=Always', 'image.pullSecrets={registry}'],
  ...[
    'service.annotations.a=b',
    'podAnnotations.a=b',
    'nodeSelector.a=b',
    'tolerations[0].key=a',
    'extraEnv[0].name=A',
    'extraEnv[0].value=b',
  ],
  ...['extraVolumes[0].name=tls', 'extraVolumeMounts[0].name=tls', 'extraVolumeMounts[0].mountPath=/tls'],
]
const VARIANTS = ['combined', 'split'].flatMap((layout) => [[`layout=${layout}`], [`layout=${layout}`, ...EVERYTHING]])

const git = (...words: readonly string[]): string => execFileSync('git', words, { cwd: ROOT, encoding: 'utf8' })

/** What `kubectl apply` cannot change in an existing object, by the object's kind and name. */
function immutableFields(manifests: readonly Manifest[]): ReadonlyMap<string, unknown> {
  const fields = ['selector', 'serviceName', 'podManagementPolicy', 'volumeClaimTemplates', 'ordinals', 'clusterIP']
  return new Map(
    (manifests as readonly StatefulSet[]).map(({ kind, metadata, spec }) => [
      `${kind} ${metadata?.name}`,
      Object.fromEntries(Object.entries(spec ?? {}).filter(([field]) => fields.includes(field))),
    ]),
  )
}

suite('the Helm chart', { skip: withoutHelm }, () => {
  test('passes helm lint, and renders valid objects', () => {
    for (const values of VARIANTS) helm('lint', '--strict', '--kube-version=1.30.0', CHART, ...values.map((value) => `--set=${value}`))
    // The package of types lacks this field of the Kubernetes API.
    const isReal = (error: string): boolean => !error.includes(`'"resources"' does not exist in type 'NamedRuleWithOperations'`)
    assert.deepEqual(typeErrors(VARIANTS.flatMap((values) => render(values))).filter(isReal), [])
  })

  test('has the version of the package', () => {
    const { version } = JSON.parse(readFileSync(`${ROOT}package.json`, 'utf8')) as { readonly version: string }
    assert.equal(parseYaml(readFileSync(`${ROOT}${CHART}/Chart.yaml`, 'utf8')).appVersion, version)
  })

  test('refuses values that cannot work', () => {
    const refusals = [
      ['layout=both', /layout/],
      ['engine.replicas=4', /engine/],
      ['nodes.replicas=2', /replicas/],
      ['meta.replicas=5', /no effect in the combined layout: set nodes.replicas/],
      ['layout=split,nodes.replicas=5', /no effect in the split layout: set meta.replicas/],
      ['image.repository=registry.example:5000/robustmq:0.2.0', /set image.tag/],
      ['engines.storage=20GB', /storage/],
      ['scaleDown.timeout=30', /timeout/],
      ['layout=split,engines.replicas=2', /must be at least 3/],
      ['zones.enabled=true,zones.source=podLabel', /needs Kubernetes 1.35/],
    ] as const
    for (const [values, cause] of refusals)
      assert.throws(
        () => render([values]),
        ({ stderr }: { stderr: string }) => cause.test(stderr),
      )
    assert.throws(() => render([], { release: 'mq.eu' }), /no valid name for a Service/)
  })

  test('two releases in a namespace share no name and select no pod of each other', () => {
    const [first = [], second = []] = ['blue', 'green'].map((release) => render(EVERYTHING, { release }))
    const names = [...immutableFields(first).keys(), ...immutableFields(second).keys()]
    assert.equal(new Set(names).size, first.length + second.length)
    for (const { spec } of workloadsOf(first)) assert.equal(spec?.selector.matchLabels?.['app.kubernetes.io/name'], 'blue-robustmq')
  })

  test('pods with data must spread over the zones, and no pod drains when it stops', () => {
    const rules = workloadsOf(render(['layout=split', 'zones.enabled=true'])).map(({ metadata, spec }) => {
      const { topologySpreadConstraints: [zone] = [], containers = [] } = spec?.template.spec ?? {}
      assert.deepEqual([zone?.topologyKey, zone?.labelSelector], ['topology.kubernetes.io/zone', spec?.selector])
      assert.equal(containers[0]?.lifecycle, undefined)
      return `${metadata?.name} ${zone?.whenUnsatisfiable}`
    })
    assert.deepEqual(rules.sort(), ['robustmq-broker ScheduleAnyway', 'robustmq-engine DoNotSchedule', 'robustmq-meta DoNotSchedule'])
  })

  test('the admission policy refuses a lower count, except 0', () => {
    const policyOn = (kubernetes: string) => ofKind<ValidatingAdmissionPolicy>('ValidatingAdmissionPolicy', render([], { kubernetes }))[0]
    assert.equal(policyOn('1.29.0'), undefined)
    const allows = parse(policyOn('1.30.0')?.spec?.validations?.[0]?.expression ?? '')
    const scale = (replicas: number) => ({ spec: replicas === 0 ? {} : { replicas: BigInt(replicas) } })
    const verdict = (from: number, to: number): unknown => allows({ oldObject: scale(from), object: scale(to) })
    assert.deepEqual([verdict(4, 3), verdict(4, 4), verdict(4, 5), verdict(4, 0), verdict(0, 4)], [false, true, true, true, true])
  })

  test('deploy/kubernetes is current', () => {
    execFileSync(process.execPath, [`${ROOT}dist/scripts/gen-kubernetes.js`, '--check'])
  })
})

test('deploy/kubernetes can be applied over the manifests of the last release', () => {
  for (const directory of ['deploy/kubernetes', 'deploy/kubernetes/split']) {
    const released = git('ls-tree', '--name-only', ROLLING_UPGRADE_FROM[0] ?? '', `${directory}/`)
      .split('\n')
      .filter((file) => file.endsWith('.yaml') && !file.endsWith('kustomization.yaml'))
      .flatMap((file) =>
        parseAllDocuments(git('show', `${ROLLING_UPGRADE_FROM[0]}:${file}`)).map((document) => document.toJS() as Manifest),
      )
    assert.deepEqual(immutableFields(manifestsIn(directory)), immutableFields(released))
  }
})
