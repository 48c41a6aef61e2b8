// SPDX-License-Identifier: Apache-2.0
// Installs the clients, servers and browser that process tests use: from Debian, or from conda-forge where Debian has none.
// Libraries that are not dependencies come from npm and Maven.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { findProgram } from '../set-up/command.mjs'

const IS_ROOT = process.getuid?.() === 0
/** Not in root's home, because some servers refuse to run as root and are started as another user. */
const CACHE = path.join(IS_ROOT ? '/var/cache' : path.join(homedir(), '.cache'), 'robustmq-test-programs')

/** Packages that start a service when they are installed. Tests start their own servers. */
const SERVICES = {
  'clickhouse-server': 'clickhouse-server',
  haproxy: 'haproxy',
  influxdb: 'influxdb',
  'mariadb-server': 'mariadb',
  mosquitto: 'mosquitto',
  pgbouncer: 'pgbouncer',
  postgresql: 'postgresql',
  'rabbitmq-server': 'rabbitmq-server',
  'redis-server': 'redis-server',
  slapd: 'slapd',
  'victoria-metrics': 'victoria-metrics',
}

const asRoot = (...command) => (IS_ROOT ? ['env', command] : ['sudo', ['env', ...command]])

/** Installs the programs of an area, and returns the environment variables that find them. */
export function install({ debian = [], conda = {}, npm = {}, jars = [], arm64Node }) {
  installDebian(debian)
  const PATH = [process.env['PATH'], ...installConda(conda)].join(path.delimiter)
  const NODE_PATH = installNpm(npm).join(path.delimiter)
  const ARM64_NODE = arm64Node && path.join(installNode(arm64Node, 'arm64'), 'node')
  const TEST_JARS = jars.length > 0 && installJars(jars)
  return { PATH, ...(NODE_PATH && { NODE_PATH }), ...(TEST_JARS && { TEST_JARS }), ...(ARM64_NODE && { ARM64_NODE }) }
}

/** Returns the executable of a version of Node.js, by default this one, and an environment in which children find it too. */
export function onNode(version, env) {
  const node = version === undefined ? process.execPath : path.join(installNode(version), 'node')
  return { node, env: { ...env, PATH: [path.dirname(node), env.PATH].join(path.delimiter) } }
}

export function installDebian(packages) {
  const status = (name) => spawnSync('dpkg-query', ['-W', '-f=${db:Status-Status}', name], { encoding: 'utf8' }).stdout
  const missing = packages.filter((name) => status(name) !== 'installed')
  if (missing.length === 0) return
  if (findProgram('apt-get') === undefined) throw new Error(`these tests need Debian's packages ${missing.join(' ')}`)
  console.log(`installing ${missing.join(' ')}`)
  const apt = (...words) => execFileSync(...asRoot('DEBIAN_FRONTEND=noninteractive', 'apt-get', '-qq', ...words), { stdio: 'inherit' })
  apt('update')
  apt('install', '-y', '--no-install-recommends', ...missing)
  for (const name of missing) if (name in SERVICES) spawnSync(...asRoot('service', SERVICES[name], 'stop'))
}

/**
 * `programs` maps a command to its conda-forge packages, separated by spaces. Returns the directories to append to PATH.
 * A package with a version (`name=4.2`) is installed even if PATH has the command, which may be another version.
 */
function installConda(programs) {
  return Object.entries(programs).flatMap(([command, name]) => {
    if (!name.includes('=') && findProgram(command) !== undefined) return []
    const prefix = path.join(CACHE, name.replace(/[= ]/g, '-'))
    if (!existsSync(path.join(prefix, 'bin', command))) {
      if (findProgram('micromamba') === undefined) throw new Error(`these tests need ${command} on PATH, or micromamba to install ${name}`)
      console.log(`installing ${name}`)
      execFileSync('micromamba', ['create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', ...name.split(' ')], { stdio: 'inherit' })
    }
    return [path.join(prefix, 'bin')]
  })
}

/** `packages` maps an npm package that is not a dependency to its version. Returns the directories for NODE_PATH. */
function installNpm(packages) {
  return Object.entries(packages).map(([name, version]) => {
    const prefix = path.join(CACHE, `${name}-${version}`)
    const directory = path.join(prefix, 'node_modules')
    if (!existsSync(path.join(directory, name)))
      execFileSync('npm', ['install', '--silent', '--ignore-scripts', '--prefix', prefix, `${name}@${version}`], { stdio: 'inherit' })
    return directory
  })
}

/**
 * Each of the `folders` of test/cluster has a jars.json, which maps a name to Maven coordinates (`group:artifact:version`).
 * Returns the directory in which NAME/lib holds those artifacts and their dependencies.
 */
function installJars(folders) {
  const root = path.join(CACHE, 'jars')
  for (const folder of folders) {
    const sets = JSON.parse(readFileSync(new URL(`../../test/cluster/${folder}/jars.json`, import.meta.url), 'utf8'))
    for (const [name, coordinates] of Object.entries(sets)) {
      const directory = path.join(root, name)
      const [pom, stamp] = [pomOf(coordinates), path.join(directory, 'installed')]
      if (existsSync(stamp) && readFileSync(stamp, 'utf8') === pom) continue
      console.log(`installing ${coordinates.join(' ')}`)
      rmSync(directory, { recursive: true, force: true })
      mkdirSync(directory, { recursive: true })
      writeFileSync(path.join(directory, 'pom.xml'), pom)
      const goal = ['dependency:copy-dependencies', '-DoutputDirectory=lib', '-DincludeScope=runtime', '-Dmdep.prependGroupId']
      execFileSync('mvn', ['-q', '-B', ...goal], { cwd: directory, stdio: 'inherit' })
      writeFileSync(stamp, pom)
    }
  }
  return root
}

function pomOf(coordinates) {
  const identity = (coordinate) => {
    const [group, artifact, version] = coordinate.split(':')
    return `<groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version>`
  }
  const dependencies = coordinates.map((coordinate) => `<dependency>${identity(coordinate)}</dependency>`).join('')
  return `<project><modelVersion>4.0.0</modelVersion>${identity('robustmq:test-jars:1')}<dependencies>${dependencies}</dependencies></project>`
}

/** Installs another version of Node.js from its npm package, and returns the directory of the executable. */
function installNode(version, architecture = process.arch) {
  const name = `node-${process.platform}-${architecture}`
  const prefix = path.join(CACHE, `${name}-${version}`)
  const directory = path.join(prefix, 'node_modules', name, 'bin')
  // Without --force, npm refuses a package for another architecture.
  if (!existsSync(directory))
    execFileSync('npm', ['install', '--silent', '--force', '--prefix', prefix, `${name}@${version}`], { stdio: 'inherit' })
  return directory
}
