// Finds the user's login for a registry where Apptainer, Podman and Docker store it.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as v from 'valibot'
import { parseJson } from '../system/decoding.ts'
import { codeOf } from '../system/failure.ts'
import { DataError } from './interface.ts'
import type { RegistryLogin } from './registry-token.ts'

type Environment = Readonly<Record<string, string | undefined>>

export interface FoundLogin extends RegistryLogin {
  /** The file or variable that contains the login. */
  readonly foundIn: string
}

/** The names of Docker Hub. The first is the default registry, and the second serves its API. */
export const dockerHubNames = ['docker.io', 'registry-1.docker.io', 'index.docker.io'] as const

export const registryLoginVariables: readonly string[] = ['APPTAINER', 'SINGULARITY'].flatMap(
  (program) => [`${program}_DOCKER_USERNAME`, `${program}_DOCKER_PASSWORD`],
)

const fileSchema = v.object({
  auths: v.optional(v.record(v.string(), v.object({ auth: v.optional(v.string()) })), {}),
})

/** @throws DataError if a file exists but cannot be read or parsed */
export function findLogin(
  env: Environment,
  { registry, repository }: { readonly registry: string; readonly repository: string },
): FoundLogin | undefined {
  for (const program of ['APPTAINER', 'SINGULARITY']) {
    const foundIn = `${program}_DOCKER_PASSWORD`
    const [username, password] = [env[`${program}_DOCKER_USERNAME`], env[foundIn]]
    if (username && password) return { username, password, foundIn }
  }
  for (const path of loginFiles(env)) {
    // An entry may be limited to a namespace of the registry. The most specific entry applies.
    const [, auth] =
      readEntries(path)
        .filter(([scope]) => `${registry}/${repository}/`.startsWith(`${scope}/`))
        .toSorted(([left], [right]) => right.length - left.length)[0] ?? []
    const [, username, password] =
      /^([^:]+):(.+)$/s.exec(Buffer.from(auth ?? '', 'base64').toString()) ?? []
    if (username && password) return { username, password, foundIn: path }
  }
  return undefined
}

function loginFiles(env: Environment): string[] {
  const below = (variable: string, path: string): string | undefined =>
    env[variable] && join(env[variable], path)
  return [
    env['REGISTRY_AUTH_FILE'],
    below('XDG_RUNTIME_DIR', 'containers/auth.json'),
    below('XDG_CONFIG_HOME', 'containers/auth.json') ||
      below('HOME', '.config/containers/auth.json'),
    below('HOME', '.apptainer/docker-config.json'),
    below('DOCKER_CONFIG', 'config.json') || below('HOME', '.docker/config.json'),
  ].flatMap((path) => path || [])
}

function readEntries(path: string): (readonly [scope: string, auth: string])[] {
  let content: string
  try {
    content = readFileSync(path, 'utf8')
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(codeOf(error))) return []
    throw new DataError('denied', `cannot read the registry logins in ${path}: ${codeOf(error)}`)
  }
  const parsed = v.safeParse(fileSchema, parseJson(content))
  if (!parsed.success) throw new DataError('denied', `cannot parse the registry logins in ${path}`)
  return Object.entries(parsed.output.auths).flatMap(([key, { auth }]) => {
    // Docker writes some keys as URLs, whose path is not a namespace.
    const [host = '', ...namespace] = key.replace(/^https?:\/\/([^/]*).*/s, '$1').split('/')
    return auth ? [[[canonicalRegistry(host), ...namespace].join('/'), auth] as const] : []
  })
}

export function canonicalRegistry(host: string): string {
  return dockerHubNames.some((name) => name === host) ? dockerHubNames[0] : host
}
