// Finds the user's login for a registry where Apptainer, Podman and Docker store it: in a variable,
// a file or a credential helper.

import { join } from 'node:path'
import * as v from 'valibot'
import { clip } from '../../../protocol/base/clip.ts'
import { parseJson } from '../../system/decoding.ts'
import { DataError } from '../interface.ts'
import type { Environment } from '../proxy.ts'
import { identityTokenUser, type RegistryLogin } from '../registry-token.ts'
import { readLoginFile, runLoginProgram } from './login-sources.ts'

export interface FoundLogin extends RegistryLogin {
  /** The file, variable or helper that provides the login. */
  readonly foundIn: string
}

/** The names of Docker Hub. The first is the default registry, and the second serves its API. */
export const dockerHubNames = ['docker.io', 'registry-1.docker.io', 'index.docker.io'] as const

/** The name under which Docker stores its login for Docker Hub. */
const dockerHubServer = `https://${dockerHubNames[2]}/v1/`

const text = v.nullish(v.string(), '')
const helperName = v.nullish(v.pipe(v.string(), v.regex(/^[\w.+-]{0,128}$/)), '')
const entrySchema = v.object({ auth: text, username: text, password: text, identitytoken: text })
const fileSchema = v.object({
  auths: v.nullish(v.record(v.string(), entrySchema), {}),
  credsStore: helperName,
  credHelpers: v.nullish(v.record(v.string(), helperName), {}),
})
type LoginFile = v.InferOutput<typeof fileSchema>
const helperSchema = v.object({ Username: text, Secret: text })

/** @throws DataError if a file is invalid, or if a helper fails and no other login exists */
export async function findLogin(
  env: Environment,
  { registry, repository }: { readonly registry: string; readonly repository: string },
): Promise<FoundLogin | undefined> {
  for (const program of ['APPTAINER', 'SINGULARITY']) {
    const foundIn = `${program}_DOCKER_PASSWORD`
    const [username, password] = [env[`${program}_DOCKER_USERNAME`], env[foundIn]]
    if (username && password) return { username, password, foundIn }
  }
  let failure: DataError | undefined
  for (const path of loginFiles(env)) {
    const file = parseLoginFile(readLoginFile(path), path)
    try {
      const login = await helperLogin(env, file, { registry, path })
      if (login) return login
    } catch (error) {
      if (!(error instanceof DataError)) throw error
      // A file that was copied from another machine may name a helper that is not installed.
      failure ??= error
    }
    // An entry may be limited to a namespace of the registry. The most specific entry applies.
    const [login] = Object.entries(file.auths)
      .filter(([key]) => `${registry}/${repository}/`.startsWith(`${scopeOf(key)}/`))
      .toSorted(([left], [right]) => scopeOf(right).length - scopeOf(left).length)
      .flatMap(([, entry]) => storedLogin(entry) ?? [])
    if (login) return { ...login, foundIn: path }
  }
  if (failure) throw failure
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

/** @throws DataError, which quotes no value of the file */
export function parseLoginFile(content: string, path: string): LoginFile {
  const parsed = v.safeParse(fileSchema, parseJson(content.trim() || '{}'))
  if (parsed.success) return parsed.output
  const what = clip(v.getDotPath(parsed.issues[0]) ?? 'JSON', 200)
  throw new DataError('denied', `cannot parse the registry logins in ${path}: invalid ${what}`)
}

function storedLogin(entry: v.InferOutput<typeof entrySchema>): RegistryLogin | undefined {
  if (entry.identitytoken) return { username: identityTokenUser, password: entry.identitytoken }
  const [, username = entry.username, password = entry.password] =
    /^([^:]+):(.+)$/s.exec(Buffer.from(entry.auth, 'base64').toString()) ?? []
  return username && password ? { username, password } : undefined
}

/** A helper for the registry overrides the default store, even if its name is empty. */
async function helperLogin(
  env: Environment,
  { auths, credHelpers, credsStore }: LoginFile,
  { registry, path }: { readonly registry: string; readonly path: string },
): Promise<FoundLogin | undefined> {
  const keyIn = (map: object) => Object.keys(map).find((key) => scopeOf(key) === registry)
  const own = keyIn(credHelpers)
  const helper = own === undefined ? credsStore : credHelpers[own]
  if (!helper) return undefined
  // Docker also lists other tokens of Docker Hub in `auths`, under longer URLs.
  const server =
    own ?? (registry === dockerHubNames[0] ? dockerHubServer : (keyIn(auths) ?? registry))
  const program = `docker-credential-${helper}`
  const { stdout, problem } = await runLoginProgram([program, 'get'], env, server)
  const fail = (what: string) => new DataError('denied', `${program}, named in ${path}, ${what}`)
  if (problem !== undefined) {
    // The helper protocol defines this message, and reports errors on standard output.
    if (stdout.trim() === 'credentials not found in native keychain') return undefined
    const reason = stdout.includes('{') ? '' : clip(stdout.trim().split('\n')[0]!, 300)
    throw fail(reason ? `failed (${reason})` : problem)
  }
  const parsed = v.safeParse(helperSchema, parseJson(stdout))
  if (!parsed.success) throw fail('printed no JSON with Username and Secret')
  const { Username: username, Secret: password } = parsed.output
  return username && password ? { username, password, foundIn: program } : undefined
}

/** Docker writes some keys as URLs, whose path is not a namespace. */
function scopeOf(key: string): string {
  const [host = '', ...namespace] = key.replace(/^https?:\/\/([^/]*).*/s, '$1').split('/')
  return [canonicalRegistry(host.toLowerCase()), ...namespace.filter(Boolean)].join('/')
}

export function canonicalRegistry(host: string): string {
  return dockerHubNames.some((name) => name === host) ? dockerHubNames[0] : host
}
