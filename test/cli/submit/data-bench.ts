// Runs `submit` and related commands against a fixture daemon, and decodes the data that they send.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { dataListPath, decodeDataList } from '../../../protocol/rules/jobs/data/data-list.ts'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { readJob } from '../../../protocol/rules/jobs/job.ts'
import { unpackManifest, unpackRoot } from '../../../protocol/rules/jobs/manifest.ts'
import { assert, type Context } from '../../harness.ts'
import { fixtureNode, run, type Routes } from '../fixture-node.ts'

export function writeFiles(root: string, files: Readonly<Record<string, string | Buffer>>): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), content)
  }
}

function postedOf(text: string): { job: string; secrets?: Secret[] } {
  return text.startsWith('{"job"') ? (JSON.parse(text) as { job: string }) : { job: text }
}

export async function dataBench(
  ctx: Context,
  variables: Record<string, string> = {},
  routes: Routes = {},
) {
  const node = await fixtureNode(ctx, {
    'POST /v1/jobs': ({ text }) => ({
      json: { job: assert.accepted(readJob(postedOf(text).job)).id, already: false },
    }),
    ...routes,
  })
  const cwd = ctx.tmp()
  const env = { HOME: ctx.tmp(), PATH: process.env['PATH'] ?? '', ...variables }
  const command = (name: string, ...args: readonly string[]) =>
    run(ctx, [name, '--dir', node.directory, ...args], { cwd, env })
  const bytesOf = (chunks: readonly string[]): Buffer =>
    Buffer.concat(chunks.map((hash) => node.chunks.get(hash)!))

  /** Returns what the daemon received last. */
  function received() {
    const { job, secrets = [] } = postedOf(
      node.asked.findLast(({ path }) => path === '/v1/jobs')!.text,
    )
    const { document } = assert.accepted(readJob(job))
    const root = assert.accepted(unpackRoot(bytesOf([document.inputs])))
    const { files } = assert.accepted(unpackManifest(root, bytesOf(root.chunks)))
    const content = (name: string): Buffer =>
      bytesOf(files.find(({ path }) => path === name)!.chunks)
    if (document.data) assert.equal(document.data.list, sha256Hex(content(dataListPath)))
    const list = document.data
      ? assert.accepted(decodeDataList(content(dataListPath)))
      : { entries: [] }
    const paths = files.map(({ path }) => path).filter((path) => !path.startsWith('.gridnode'))
    return { job, document, secrets, list, paths, content }
  }

  return {
    node,
    cwd,
    env,
    command,
    received,
    /** Submits `true` with these options. */
    async submit(...options: readonly string[]) {
      const ran = await command('submit', ...options, '--', 'true')
      assert.equal(ran.code, 0, ran.err)
      return { ...received(), ...ran }
    },
    /** Returns the error of a submission that must fail before anything is sent. */
    async error(...options: readonly string[]): Promise<string> {
      const before = node.asked.filter(({ path }) => path === '/v1/jobs').length
      const ran = await command('submit', ...options, '--', 'true')
      assert.ok(ran.code === 1 || ran.code === 2, `${ran.code}: ${ran.out}${ran.err}`)
      assert.equal(node.asked.filter(({ path }) => path === '/v1/jobs').length, before)
      return ran.err
    },
  }
}
