// Starts a real OCI registry, and builds small BusyBox images for it.

import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { freePort } from '../free-ports.ts'
import { programPath, runProgram, startServer, type Scope } from './service.ts'
import type { TokenService } from './token-service.ts'

export interface Registry {
  /** `127.0.0.1:PORT` */
  readonly host: string
  readonly origin: string
  /** Pushes a root file system as `name`, such as `lab/tiny:1`, and returns its `docker://` URL. */
  push(root: string, name: string, environment?: Readonly<Record<string, string>>): string
  /** The log, which has a line for each request. */
  log(): string
}

/** Creates a root file system with BusyBox and these files, and returns its path. */
export function busyboxRoot(scope: Scope, files: Readonly<Record<string, string>> = {}): string {
  const root = join(scope.tmp(), 'root')
  mkdirSync(join(root, 'bin'), { recursive: true })
  copyFileSync(programPath(scope, 'busybox'), join(root, 'bin/busybox'))
  for (const name of runProgram(scope, 'busybox', ['--list']).trim().split('\n')) {
    if (name !== 'busybox') symlinkSync('busybox', join(root, 'bin', name))
  }
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), content, { mode: 0o755 })
  }
  return root
}

/**
 * @param login makes the registry private, with basic authentication
 * @param tokens makes the registry require the tokens of this service
 */
export async function startRegistry(
  scope: Scope,
  login?: { readonly username: string; readonly password: string },
  tokens?: TokenService,
): Promise<Registry> {
  const [directory, port] = [scope.tmp(), await freePort()]
  const [host, passwords] = [`127.0.0.1:${port}`, join(directory, 'htpasswd')]
  if (login) runProgram(scope, 'htpasswd', ['-Bbc', passwords, login.username, login.password])
  const config = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: join(directory, 'storage') } },
    http: { addr: host },
    ...(login && { auth: { htpasswd: { realm: 'test', path: passwords } } }),
    ...(tokens && { auth: { token: tokens.config } }),
  }
  writeFileSync(join(directory, 'config.yml'), JSON.stringify(config))
  await startServer(scope, ['docker-registry', 'serve', 'config.yml'], { directory, port })
  return {
    host,
    origin: `http://${host}`,
    push(root, name, environment = {}) {
      const layout = join(scope.tmp(), 'oci')
      const image = ['--image', `${layout}:1`]
      const variables = Object.entries(environment).flatMap((pair) => [
        '--config.env',
        pair.join('='),
      ])
      runProgram(scope, 'umoci', ['init', '--layout', layout])
      runProgram(scope, 'umoci', ['new', ...image])
      runProgram(scope, 'umoci', ['insert', '--rootless', ...image, root, '/'])
      if (variables.length > 0) runProgram(scope, 'umoci', ['config', ...image, ...variables])
      const url = `docker://${host}/${name}`
      const credentials = login ? ['--dest-creds', `${login.username}:${login.password}`] : []
      if (tokens) credentials.push('--dest-registry-token', tokens.pushToken(name.split(':')[0]!))
      const options = ['--insecure-policy', '--dest-tls-verify=false', ...credentials]
      runProgram(scope, 'skopeo', ['copy', ...options, `oci:${layout}:1`, url])
      return url
    },
    log: () => readFileSync(join(directory, 'log'), 'utf8'),
  }
}
