// SPDX-License-Identifier: Apache-2.0
// The Helm chart as rendered: its objects are valid, bad values are refused, and deploy/kubernetes is its current output.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { suite, test } from 'node:test'
import { parse } from '@marcbachmann/cel-js'
import type { ValidatingAdmissionPolicy } from 'kubernetes-types/admissionregistration/v1.js'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { Job } from 'kubernetes-types/batch/v1.js'
import { parseAllDocuments, parse as parseYaml } from 'yaml'
import { type Manifest, manifestsIn, ofKind, ROOT, typeErrors, workloadsOf } from '../../unit/deploy/manifests.ts'
import { PREVIOUS_RELEASE } from '../released/commits.ts'
import { temporaryDirectory } from '../server-process.ts'
import { CHART, helm, render, withoutHelm } from './helm.ts'
import { example } from './kubernetes/helm-release.ts'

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
  ...[
    'tls.secretName=a',
    'tls.clusterSecretName=b',
    'tls.admin=true',
    'brokers.kind=StatefulSet',
    'commonLabels.team=a',
    'podLabels.tier=b',
  ],
  ...['externalKafka.enabled=true', 'externalKafka.type=NodePort', 'serviceAccount.create=true', 'serviceAccount.annotations.a=b'],
  ...[
    'priorityClassName=high',
    'platformAssignsUser=true',
    'podSecurityContext.runAsNonRoot=false',
    'securityContext.readOnlyRootFilesystem=true',
  ],
  ...['backup.archive=vault', 'backup.interval=30s', 'backup.keep=30d'],
  ...['restore.point=7-0af3', 'restore.purpose=trial', 'restore.archive=old', 'restore.allowPartial=true'],
  'affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack',
  'brokers.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack',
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
    // A null makes kubectl apply remove a field.
    const objects = JSON.parse(JSON.stringify(VARIANTS.flatMap((values) => render(values))).replaceAll(',"rollingUpdate":null', ''))
    assert.deepEqual(typeErrors(objects).filter(isReal), [])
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
      ['tls.only=true', /need tls.secretName/],
      ['layout=split,listeners.kafka=true,tls.secretName=a', /brokers.kind=StatefulSet/],
      ['externalKafka.enabled=true,externalKafka.host=kafka.example.com', /each pod its own name/],
      ['externalKafka.enabled=true,externalKafka.type=NodePort,externalKafka.port=443', /set externalKafka.nodePort/],
      ['externalKafka.settings.port=1', /settings/],
      ['serviceAccount.annotations.a=b', /needs serviceAccount.create/],
      ['podLabels.app\\.kubernetes\\.io/name=a', /is a selector/],
      ['backup.keep=30d', /backup.keep needs backup.archive/],
      ['backup.archive=vault,backup.interval=60', /interval/],
      ['backup.archive=vault,extraEnv[0].name=ROBUSTMQ_BACKUP__ARCHIVE', /backup.archive and extraEnv both set/],
      ['restore.purpose=trial', /restore.purpose needs restore.point/],
      ['backup.archive=vault,restore.purpose=trial,restore.point=latest', /point/],
      ['backup.archive=vault,restore.point=7-0af3', /needs restore.purpose/],
      ['restore.purpose=trial,restore.point=7-0af3', /needs restore.archive or backup.archive/],
      ['enabled=false', /needs a parent chart/],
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

  test('labels and pod settings reach every workload, and no immutable field', () => {
    const manifests = render(EVERYTHING)
    for (const { metadata } of manifests as readonly StatefulSet[]) assert.equal(metadata?.labels?.['team'], 'a', metadata?.name)
    assert.doesNotMatch(JSON.stringify([...immutableFields(manifests)]), /"team"|"tier"/)
    for (const { metadata, spec } of workloadsOf(manifests)) {
      const { priorityClassName, serviceAccountName, affinity = {}, securityContext, containers } = spec?.template.spec ?? assert.fail()
      assert.deepEqual([priorityClassName, serviceAccountName, spec?.template.metadata?.labels?.['tier']], ['high', 'robustmq', 'b'])
      assert.deepEqual(Object.keys(affinity), [metadata?.name === 'robustmq-broker' ? 'podAffinity' : 'podAntiAffinity'])
      assert.deepEqual(securityContext, {
        runAsNonRoot: false,
        fsGroupChangePolicy: 'OnRootMismatch',
        seccompProfile: { type: 'RuntimeDefault' },
      })
      assert.deepEqual(containers[0]?.securityContext, {
        readOnlyRootFilesystem: true,
        allowPrivilegeEscalation: false,
        capabilities: { drop: ['ALL'] },
      })
    }
  })

  test('extraEnv replaces the advertised Kafka address', () => {
    const name = 'ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS'
    const [nodes] = workloadsOf(render([`extraEnv[0].name=${name}`, 'extraEnv[0].value=mq.example']))
    assert.deepEqual(
      nodes?.spec?.template.spec?.containers[0]?.env?.filter((variable) => variable.name === name),
      [{ name, value: 'mq.example' }],
    )
  })

  test('the hooks start without the Secrets and ConfigMaps that the same upgrade may create', () => {
    const manifests = render([
      'tls.secretName=a,tls.clusterSecretName=b,rollout.onDelete=true',
      'extraEnv[0].name=A,extraEnv[0].valueFrom.secretKeyRef.name=c,extraEnv[0].valueFrom.secretKeyRef.key=k',
      'extraVolumes[0].name=d,extraVolumes[0].configMap.name=d,extraVolumes[1].name=e,extraVolumes[1].projected.sources[0].secret.name=e',
    ])
    const sourcesIn = (object: unknown): readonly string[] =>
      JSON.stringify(object).match(/"(secret|configMap)(KeyRef)?":\{(?:[^{}]|\{[^{}]*\})*\}/g) ?? []
    const jobs = ofKind<Job>('Job', manifests)
    assert.equal(jobs.length, 2)
    for (const job of jobs) {
      const required = sourcesIn(job).filter((source) => !source.includes('"optional":true'))
      assert.deepEqual([sourcesIn(job).length, required], [8, ['"configMap":{"name":"robustmq-hooks"}']])
      const { volumeMounts = [] } = job.spec?.template.spec?.containers[0] ?? assert.fail()
      assert.deepEqual(
        volumeMounts.map(({ name, subPath }) => subPath ?? name),
        ['robustmq-hooks', 'config', 'robustmq-tls', 'robustmq-cluster-tls'],
      )
    }
    assert.doesNotMatch(sourcesIn(workloadsOf(manifests)).join(), /optional/)
  })

  test('under Argo CD the rollout runs beside the workloads, without waiting for their health', () => {
    const hooks = (render(['rollout.onDelete=true']) as readonly Job[]).flatMap(({ kind, metadata: { annotations = {} } = {} }) =>
      'helm.sh/hook' in annotations
        ? `${kind} ${annotations['argocd.argoproj.io/hook']} ${annotations['argocd.argoproj.io/sync-wave']}`
        : [],
    )
    assert.deepEqual(hooks.sort(), [
      'ConfigMap PreSync,Sync -1',
      'Job PreSync 0',
      'Job Sync 0',
      'Role PreSync,Sync -1',
      'RoleBinding PreSync,Sync 0',
      'ServiceAccount PreSync,Sync -1',
    ])
  })

  test('is a subchart, also twice and with a condition', (context) => {
    const directory = temporaryDirectory(context)
    const chart = `${directory}/shop`
    cpSync(`${ROOT}${CHART}`, `${directory}/robustmq`, { recursive: true })
    mkdirSync(chart)
    const [first] = parseYaml(example('As a subchart')).dependencies
    const dependencies = [first, { ...first, alias: 'edge', condition: 'edge.enabled' }]
    writeFileSync(`${chart}/Chart.yaml`, JSON.stringify({ apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }))
    writeFileSync(`${chart}/values.yaml`, JSON.stringify({ global: { a: 1 }, edge: { fullnameOverride: '{{ .Release.Name }}-edge' } }))
    helm('dependency', 'update', '--skip-refresh', chart)
    const sets = (value: string) => workloadsOf(render([value], { release: 'shop', chart })).map(({ metadata }) => metadata?.name)
    assert.deepEqual(sets('robustmq.enabled=true').sort(), ['shop-edge', 'shop-robustmq'])
    assert.deepEqual(sets('robustmq.enabled=false'), ['shop-edge'])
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
    const released = git('ls-tree', '--name-only', PREVIOUS_RELEASE, `${directory}/`)
      .split('\n')
      .filter((file) => file.endsWith('.yaml') && !file.endsWith('kustomization.yaml'))
      .flatMap((file) => parseAllDocuments(git('show', `${PREVIOUS_RELEASE}:${file}`)).map((document) => document.toJS() as Manifest))
    const current = immutableFields(manifestsIn(directory))
    // The selector of a disruption budget can change.
    for (const [name, fields] of immutableFields(released))
      if (name.startsWith('PodDisruptionBudget')) assert.ok(current.has(name), name)
      else assert.deepEqual(current.get(name), fields)
  }
})
