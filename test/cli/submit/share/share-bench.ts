// Submits jobs from a layout of files to a fixture daemon that offers roots. In all paths, scripts
// and results, `~` is the home directory, and `@` is the directory that contains it. `~~` is a
// literal tilde.

import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import { zstdDecompressSync } from 'node:zlib'
import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { isStub } from '../../../../protocol/rules/jobs/file-attributes.ts'
import type { ManifestFile } from '../../../../protocol/rules/jobs/manifest.ts'
import { absolutePathOf, isArchivePath, type Roots } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, type Context } from '../../../harness.ts'
import { openRig, sentFiles } from '../../compat/batch/submit-rig.ts'
import { run } from '../../fixture-node.ts'
import { writeFiles } from '../data-bench.ts'
import type { Layout } from '../software/software-bench.ts'

const checkout = join(import.meta.dirname, '../../../..')

/** The planner treats paths below /tmp as node-local, so `ctx.tmp()` cannot hold a layout. */
function layoutDirectory(ctx: Context): string {
  const cache = join(checkout, '.cache')
  const parent = /^(\/var)?\/tmp\//.test(cache) ? userInfo().homedir : cache
  mkdirSync(parent, { recursive: true })
  const root = realpathSync(mkdtempSync(join(parent, 'share-')))
  ctx.after(() => rmSync(root, { recursive: true, force: true }))
  return root
}

export async function shareBench(
  ctx: Context,
  layout: Layout,
  { cwd = '~/job', ...given }: Partial<SharePolicy> & { readonly cwd?: string } = {},
) {
  const root = layoutDirectory(ctx)
  const absolute = (text: string): string =>
    text
      .replaceAll(/(?<!~)~\//g, '@/home/')
      .replaceAll('~~', '~')
      .replaceAll('@/', `${root}/`)
  const short = (text: string): string => text.replaceAll(`${root}/home`, '~').replaceAll(root, '@')
  const mapped = <Value>(value: Value, map: typeof short): Value =>
    JSON.parse(map(JSON.stringify(value))) as Value
  for (const [name, content] of Object.entries(layout)) {
    const path = absolute(name)
    const text = typeof content === 'string' ? absolute(content) : undefined
    mkdirSync(dirname(path), { recursive: true })
    if (text?.startsWith('-> ')) symlinkSync(text.slice(3), path)
    else {
      writeFiles('/', { [path]: text ?? content })
      if (path.includes('/bin/')) chmodSync(path, 0o755)
    }
  }
  mkdirSync(absolute(cwd), { recursive: true })
  const policy = {
    site: 'a.example' as SharePolicy['site'],
    homeAccess: 'view' as const,
    account: given.inPlace ? userInfo().username : 'root',
    isOffered: true,
    noExport: [],
    exportedSoftware: [],
    ...mapped(given, absolute),
  }
  const rig = await openRig(ctx, { cwd: realpathSync(absolute(cwd)), policy })
  Object.assign(rig.env, { HOME: `${root}/home`, SCRATCH: `${root}/scratch` })
  /** By default, all files are too recent to be cached. */
  const clock: { nowEpochMs?: number } = {}
  const call = async (command: string, ...words: readonly string[]) => {
    const args = words.map(absolute)
    const site = ['--dir', rig.node.directory]
    const start =
      command === 'submit'
        ? [command, ...site]
        : ['compat', ...site, '--as', `slurm/${command}`, '--']
    const { code, err } = await run(ctx, [...start, ...args], {
      cwd: rig.cwd,
      env: rig.env,
      ...clock,
    })
    return { code, err: short(err) }
  }
  const submit = async (command: string, ...args: readonly string[]) => {
    const { code, err } = await call(command, ...args)
    assert.equal(code, 0, err)
    const { body } = rig.job()
    const roots = body['roots'] ? mapped(body['roots'] as Roots, short) : undefined
    const tree = (body['inputs'] === '' ? [] : sentFiles(rig))
      .filter(({ path }) => !isArchivePath(path))
      .map((file) => ({
        ...file,
        path: short(absolutePathOf((body['seen_at'] as string) ?? rig.cwd, file.path)),
      }))
    const pathsOf = (test: (file: ManifestFile) => unknown): string[] =>
      tree.flatMap((file) => (test(file) ? file.path : [])).toSorted()
    const files = pathsOf(({ withheldBytes }) => !withheldBytes)
    const classes = {
      named: pathsOf((file) => !isStub(file)),
      offered: pathsOf(({ offeredBy }) => offeredBy),
      withheld: pathsOf(({ withheldBytes }) => withheldBytes),
    }
    // git searches upward, so a layout without its own repository would send that of the checkout.
    assert.ok(
      !tree.some(({ path }) => path === join(checkout, 'package.json')),
      'the layout needs a repository',
    )
    const layers = roots?.layers.map(({ path }) => path).toSorted() ?? []
    return { err, roots, layers, files, classes, tree, place: body['place'] }
  }
  return {
    rig,
    clock,
    /** Returns the tar archive of the last job's first layer. */
    archive(): Buffer {
      const files = sentFiles(rig)
      const { chunks } = files.find(({ path }) => isArchivePath(path))!
      return zstdDecompressSync(Buffer.concat(chunks.map((hash) => rig.node.chunks.get(hash)!)))
    },
    absolute,
    call,
    submit,
    wrap: (script: string, ...options: readonly string[]) =>
      submit('sbatch', ...options, '--wrap', script),
  }
}
