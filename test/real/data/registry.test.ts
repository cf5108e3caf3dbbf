// Resolves images at a real registry, with and without authentication [IMAGE-1].

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { openHttpClient } from '../../../node/data/client.ts'
import type { HttpClient } from '../../../node/data/interface.ts'
import { findLogin } from '../../../node/data/logins/registry-login.ts'
import { parseChallenge, revealsPassword } from '../../../node/data/registry-token.ts'
import {
  parseImageReference,
  resolveImage,
  type ResolvedImage,
} from '../../../node/data/registry.ts'
import { openRetries } from '../../../node/data/retries.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite } from '../../harness.ts'
import { startRegistry, type Registry } from './registry.ts'
import { startTokenService, type TokenService } from './token-service.ts'

const t = suite('container image registry client')
const login = { username: 'ada', password: 'correct-horse' }
const loginEnv = { APPTAINER_DOCKER_USERNAME: 'ada', APPTAINER_DOCKER_PASSWORD: login.password }
const signal = new AbortController().signal
let client: HttpClient
let tokens: TokenService
let registry: Registry
let root = ''

t.before(async (ctx) => {
  client = openHttpClient({ environment: {} })
  ctx.after(() => client.close())
  tokens = await startTokenService(ctx, login)
  registry = await startRegistry(ctx, undefined, tokens)
  root = ctx.tmp()
  writeFileSync(join(root, 'file'), 'content')
  registry.push(root, 'public/tool:1')
  registry.push(root, 'lab/tool:1')
})

function withLayers({ listed, ...rest }: ResolvedImage) {
  assert.ok(listed.kind === 'registry')
  return { ...rest, image: listed }
}

const resolve = (name: string, env = {}, more = {}) =>
  resolveImage({ client, env, signal, ...more }, `docker://${registry.host}/${name}`).then(
    withLayers,
  )
const failure = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => 'no error',
    (error: Error) => error.message,
  )

t("image references are completed with Docker's defaults", () => {
  const digest = `sha256:${'a'.repeat(64)}`
  const parts = (text: string): string => {
    const { registry: host, origin, repository, version } = parseImageReference(`docker://${text}`)
    return [origin.split(':')[0], host, repository, version].join(' ')
  }
  assert.equal(parts('alpine'), 'https docker.io library/alpine latest')
  assert.equal(parts('docker.io/alpine:3.20'), 'https docker.io library/alpine 3.20')
  assert.equal(parts('bio/bwa:0.7'), 'https docker.io bio/bwa 0.7')
  assert.equal(parts(`i.example:8443/bwa:1@${digest}`), `https i.example:8443 bwa ${digest}`)
  assert.equal(parts('localhost:5000/a/b'), 'http localhost:5000 a/b latest')
  assert.equal(parts('127.0.0.1.example/a'), 'https 127.0.0.1.example a latest')
  for (const text of ['', 'Bio/bwa', 'a/../b', 'a@sha256:12', 'a:', 'u:p@i.example/a']) {
    assert.throws(() => parts(text), /^invalid image/)
  }
  assert.throws(() => parts('u:p:q@i.example/a'), /^invalid image 'docker:..i.example.a'/)
  assert.throws(() => parts('a:'.repeat(2 ** 20)), /^invalid image/)
})

t('a public image needs no secret, even if the user has a login', async () => {
  const { image, secret, origins } = await resolve('public/tool:1', loginEnv)
  assert.equal([secret, origins], [undefined, [registry.origin, tokens.origin]])
  assert.equal(image.platforms[0]!.manifest.sha256, image.digest)
  assert.equal(image.platforms[0]!.layers[0]!.secret, undefined)
  assert.equal((await resolve(`public/tool@sha256:${image.digest}`)).image, image)
})

t(
  "a private image needs the user's login, but host sites need no access to the registry's token service",
  async () => {
    const { image, secret, origins, notes } = await resolve('lab/tool:1', loginEnv)
    assert.equal([origins, notes], [[registry.origin], []])
    assert.equal(secret?.kind === 'registry' && secret.realm, `${tokens.origin}/token`)
    assert.equal(image.platforms[0]!.layers[0]!.secret, secret?.name)
  },
)

/** Responds 429 to the requests for a manifest that `isLimited` selects. */
function limiting(isLimited: (method: string, user: string | undefined) => boolean): HttpClient {
  return {
    close() {},
    async request(request) {
      const { url, method = 'GET', secretHeaders = {} } = request
      const issued = tokens.issued.find(({ token }) =>
        secretHeaders['authorization']?.endsWith(token),
      )
      if (!url.includes('/manifests/') || !isLimited(method, issued?.user))
        return client.request(request)
      return { status: 429, headers: { 'retry-after': '60' }, body: Readable.from([]) }
    },
  }
}

t('a cached manifest is not pulled again unless it is corrupt, and grants no access', async () => {
  const texts = new Map<string, string>()
  const documents = { read: texts.get.bind(texts), write: texts.set.bind(texts) }
  const { image } = await resolve('lab/tool:1', loginEnv, { documents })
  const withoutPulls = { documents, client: limiting((method) => method === 'GET') }
  for (const name of ['lab/tool:1', `lab/tool@sha256:${image.digest}`]) {
    assert.equal((await resolve(name, loginEnv, withoutPulls)).image, image)
    assert.match(await failure(resolve(name, {}, withoutPulls)), 'needs a login')
  }
  for (const url of texts.keys()) texts.set(url, '{}')
  assert.equal((await resolve('lab/tool:1', loginEnv, { documents })).image, image)
})

t(
  '[DATA-15] a pull limit leads to a login or a wait, and a public image stays public',
  async () => {
    let waits = 0
    const limited = {
      client: limiting((_, user) => !user && waits === 0),
      retries: openRetries({
        sleep: async () => {
          waits++
        },
      }),
    }
    for (const name of ['public/tool:1', 'lab/tool:1']) {
      assert.equal(
        [await resolve(name, loginEnv, limited), waits],
        [await resolve(name, loginEnv), 0],
      )
    }
    const wrong = { ...loginEnv, APPTAINER_DOCKER_PASSWORD: 'wrong' }
    const { secret, notes } = await resolve('public/tool:1', wrong, limited)
    assert.equal([secret, waits], [undefined, 1])
    assert.match(notes.join(), 'rejects the login of ada')
  },
)

t('a wrong tag, repository or login each produces a specific message', async () => {
  const wrong = { ...loginEnv, APPTAINER_DOCKER_PASSWORD: 'wrong' }
  assert.match(await failure(resolve('public/tool:2')), /^public\/tool:2: 404 Not Found; .* tag$/)
  assert.match(await failure(resolve('lab/none:1', loginEnv)), /404 Not Found/)
  assert.match(await failure(resolve('lab/tool:1')), /does not exist or needs a login/)
  assert.match(await failure(resolve('lab/tool:1', wrong)), /rejects the login of ada from APPT/)
})

t(
  "if a registry has no token service, hosts receive the user's password only with consent",
  async (ctx) => {
    const basic = await startRegistry(ctx, login)
    const url = basic.push(root, 'lab/tool:1')
    assert.match(
      await failure(resolveImage({ client, env: loginEnv, signal }, url)),
      /hosts would receive your password/,
    )
    const env = { ...loginEnv, GRIDNODE_SHARE_LOGIN: basic.host }
    assert.match(
      (await resolveImage({ client, env, signal }, url)).notes[0]!,
      /receive the password/,
    )
    assert.ok(revealsPassword(btoa(login.password), login))
  },
)

t('a multi-platform image yields one verified manifest for each Linux architecture', async () => {
  const blob = (mediaType: string, text: string) => ({
    mediaType,
    digest: `sha256:${sha256Hex(text)}`,
    size: text.length,
  })
  const layers = [blob('application/vnd.docker.image.rootfs.diff.tar.gzip', 'layer')]
  const manifest = JSON.stringify({ config: blob('config', '{}'), layers })
  const manifests = ['linux/amd64', 'unknown/unknown', 'windows/386', 'linux/arm64', 'linux/arm64']
    .map((name) => name.split('/'))
    .map(([os, architecture]) => ({
      ...blob('manifest', manifest),
      platform: { os, architecture },
    }))
  const serving = (content: string): HttpClient => ({
    close() {},
    request: async ({ url }) => ({
      status: 200,
      headers: {},
      body: Readable.from([
        Buffer.from(url.endsWith('/1') ? JSON.stringify({ manifests }) : content),
      ]),
      redirectOrigins: url.includes('/blobs/') ? ['https://blobs.example'] : [],
    }),
  })
  const from = (content: string, offered: string[] = []) =>
    resolveImage(
      { client: serving(content), env: {}, signal, architectures: async () => offered },
      'docker://i.example/a:1',
    ).then(withLayers)
  const { image, origins } = await from(manifest)
  assert.equal(
    image.platforms.map(({ arch }) => arch),
    ['x86_64', 'aarch64'],
  )
  assert.equal(origins, ['https://i.example', 'https://blobs.example'])
  assert.match(await failure(from(`${manifest} `)), /does not match sha256:/)
  const archsFor = async (...offered: string[]) =>
    (await from(manifest, offered)).image.platforms.map(({ arch }) => arch)
  assert.equal(await archsFor('aarch64', 's390x'), ['aarch64'])
  assert.equal(await archsFor('s390x'), ['x86_64', 'aarch64'])
  assert.match(await failure(from('{"schemaVersion":1,"fsLayers":[]}')), 'Docker schema 1; convert')
})

t('the most specific registry login in the first matching auth file is used', async (ctx) => {
  const HOME = ctx.tmp()
  const write = (directory: string, name: string, users: Record<string, string>): void => {
    const auths = Object.entries(users).map(([key, user]) => [key, { auth: btoa(`${user}:p:w`) }])
    mkdirSync(join(HOME, directory), { recursive: true })
    writeFileSync(join(HOME, directory, name), JSON.stringify({ auths: Object.fromEntries(auths) }))
  }
  write('.docker', 'config.json', { 'https://index.docker.io/v1/': 'hub', 'i.example': 'docker' })
  write('.config/containers', 'auth.json', { 'i.example': 'all', 'i.example/lab': 'lab' })
  const found = (name: string) => findLogin({ HOME }, parseImageReference(`docker://${name}`))
  assert.equal(
    await Promise.all(
      ['a', 'i.example/lab/a', 'i.example/lab2/a', 'i.example.org/a'].map(
        async (n) => (await found(n))?.username,
      ),
    ),
    ['hub', 'lab', 'all', undefined],
  )
  assert.equal((await found('a'))?.password, 'p:w')
})

t('a Bearer challenge is accepted only if its realm is an HTTP or HTTPS URL', () => {
  assert.equal(parseChallenge('Bearer service=s,realm="https://t.example/a,b",scope="x"'), {
    kind: 'bearer',
    realm: 'https://t.example/a,b',
    service: 's',
  })
  assert.equal(parseChallenge('Bearer realm="file:///a"'), undefined)
})
