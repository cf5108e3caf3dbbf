// Tests images through the commands and real daemons: a registry, a directory, a SIF, a data set,
// a batch script and the web console [IMAGE-1] [IMAGE-2] [IMAGE-3] [IMAGE-5].
// group: data-sites

import { copyFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { drop, openChromium } from '../../browser/rig/browser.ts'
import { hasNoFaults, openConsole } from '../../browser/rig/open-console.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { startFileServer, type FileServer } from '../../real/data/file-server.ts'
import { busyboxRoot, startRegistry, type Registry } from '../../real/data/registry.ts'
import { runProgram } from '../../real/data/service.ts'
import { gridnodeAs } from '../command.ts'
import { ended } from '../federation.ts'
import { logOf } from '../jobs.ts'
import { dataSites } from '../shared-sites.ts'
import type { Site } from '../site.ts'

const t = suite('container images')
let home: Site
let host: Site
let server: FileServer
let folder: string
let registry: Registry

t.before(async (ctx) => {
  folder = ctx.tmp()
  registry = await startRegistry(ctx)
  server = await startFileServer(ctx)
  const set = {
    'data.allow': JSON.stringify([registry.origin, server.origin]),
    'dataset.images.path': JSON.stringify(dirname(busyboxRoot(ctx, { version: 'data set\n' }))),
    'dataset.images.version': '"1"',
  }
  const federation = await dataSites(ctx, { host: set })
  ;[home, host] = [federation.site('home'), federation.site('host')]
})

async function gridnode(...words: readonly string[]): Promise<string> {
  const { code, out, err } = await gridnodeAs(home, words, { user: 'ann', folder })
  assert.equal(code, 0, err)
  return out
}

async function submit(script: string, options: readonly string[]): Promise<string> {
  writeFileSync(join(folder, 'job.sh'), script)
  const resources = '--sites host --memory 64MiB --walltime 2m --budget 200cr'.split(' ')
  const out = await gridnode('submit', '--json', ...resources, ...options, 'job.sh')
  return (JSON.parse(out) as { job: string }).job
}

async function outputOf(job: string): Promise<string> {
  const detail = await ended(home, job)
  assert.equal(detail.state, 'done', JSON.stringify(detail))
  return gridnode('logs', job)
}

const printVersion = '#!/bin/sh\ncat /version\n'

t(
  'a registry image is fetched once, and moving its tag does not affect submitted jobs',
  async (ctx) => {
    const variables = { PATH: '/bin', OWN: 'image', BOTH: 'image' }
    const url = registry.push(busyboxRoot(ctx, { version: '1\n' }), 'lab/tiny:1', variables)
    const script = `${printVersion}echo $PWD $HOME $PATH $OWN $BOTH; cat version\n`
    const options = ['--image', url, '--env', 'BOTH=job', '--in', 'data:images/root/version']
    const expected = '1\n/gridnode/task /tmp /bin image job\ndata set\n'
    assert.equal(await outputOf(await submit(script, options)), expected)

    const held = await submit(script, [...options, '--hold'])
    registry.push(busyboxRoot(ctx, { version: '2\n' }), 'lab/tiny:1')
    const downloads = (): number => registry.log().split(/"GET \S+\/blobs\//).length
    const before = downloads()
    assert.ok(before > 1)
    await gridnode('release', held)
    assert.equal([await outputOf(held), downloads()], [expected, before])
    assert.equal(await outputOf(await submit(printVersion, ['--image', url])), '2\n')
  },
)

t(
  '[IMAGE-7] a job can use a directory, a local or remote SIF file, or a data set as its image',
  async (ctx) => {
    const root = busyboxRoot(ctx, { version: 'local\n' })
    const [definition, sif] = [`${root}.def`, `${root}.sif`]
    writeFileSync(
      definition,
      `Bootstrap: localimage\nFrom: ${root}\n%environment\nexport OWN=sif\n`,
    )
    runProgram(ctx, 'apptainer', ['-s', 'build', '--disable-cache', sif, definition])
    copyFileSync(sif, join(server.root, 'tool.sif'))
    const pushed = `oras://${registry.host}/lab/sif:1`
    runProgram(ctx, 'apptainer', ['-s', 'push', '--no-https', sif, pushed])
    const sifs = [sif, `${server.origin}/tool.sif?version=1`, pushed]
    const jobs = []
    for (const image of [root, ...sifs, 'data:images/root']) {
      jobs.push(await submit(`${printVersion}echo "$OWN"\n`, ['--image', image]))
    }
    assert.equal(await Promise.all(jobs.map(outputOf)), [
      'local\n\n',
      ...sifs.map(() => 'local\nsif\n'),
      'data set\n\n',
    ])
  },
)

t('a batch script has its Slurm variables and srun in an image with only BusyBox', async (ctx) => {
  const root = busyboxRoot(ctx, { version: 'step\n' })
  const script =
    `#!/bin/sh\n#SBATCH --array=3\n#SBATCH --container-image=${root}\n` +
    'echo $SLURM_ARRAY_TASK_ID $SLURM_NNODES $SLURM_SUBMIT_DIR; srun cat /version\n'
  assert.match(await outputOf(await submit(script, [])), '3 1 /gridnode/task\nstep\n')
})

t("gridnode job exec and gridnode job shell run inside the job's image", async () => {
  const script = '#!/bin/sh\nuntil [ -e stop ]; do sleep 0.1; done\n'
  const job = await submit(script, ['--image', 'data:images/root'])
  const options = { user: 'ann', folder }
  const words = ['exec', job, '--', 'cat', '/version']
  await eventually(async () => (await gridnodeAs(home, words, options)).out === 'data set\n')
  const input = 'cat /version; exit\n'
  const { out } = await gridnodeAs(home, ['shell', job], { ...options, input })
  assert.match(out, 'data set')
  assert.ok(!out.includes('/dev/pts'), out)
  // A session ends with its task, and may then lose its last output.
  await gridnodeAs(home, ['exec', job, '--', 'touch', 'stop'], options)
  await outputOf(job)
})

t("a job fails without a charge if the image lacks the script's interpreter", async () => {
  const job = await submit('#!/bin/bash\ntrue\n', ['--image', 'data:images/root'])
  assert.equal((await ended(home, job)).state, 'failed')
  const { out } = await gridnodeAs(home, ['status', job], { user: 'ann', folder })
  assert.match(out.replaceAll(/\s+/g, ' '), 'the image has no /bin/bash')
  assert.match(out, '0.00 cr spent')
  assert.match(out, /image +data:images\/root\n +inputs +.*; data set images\n/)
})

t(
  'the web console submits and resubmits a job with an image, a URL and a data set',
  async (ctx) => {
    const browser = await openChromium(ctx)
    const push = (version: string): string =>
      registry.push(busyboxRoot(ctx, { version }), 'lab/console:1', { PATH: '/bin' })
    push('image\n')
    writeFileSync(join(server.root, 'remote.txt'), 'url\n')
    writeFileSync(join(folder, 'local.txt'), 'dropped\n')
    const page = await browser.newPage()
    await page.goto(await openConsole(ctx, host, folder, []))
    await page.waitForSelector('nav')
    const open = (path: string) => page.evaluate(`location.hash = '#/${path}'`)
    const enter = async (name: string, value: string): Promise<void> => {
      await page.fill(`[name=${name}]`, value)
      await page.keyboard.press('Tab')
    }
    const send = async (): Promise<readonly [job: string, output: string]> => {
      await page.click('text=Submit 1 job, at most')
      await page.waitForURL(/#\/jobs\/\w+/)
      const job = /#\/jobs\/(\w+)/.exec(page.url())![1]!
      const detail = await ended(host, job)
      assert.equal(detail.state, 'done', JSON.stringify(detail))
      return [job, await logOf(host, job)]
    }

    await open('submit')
    await page.fill(
      'textarea.script',
      '#!/bin/sh\ncat /version remote.txt images/root/version local.txt\n',
    )
    await drop(page, join(folder, 'local.txt'))
    await enter('memory', '64 MiB')
    await enter('image', `${registry.host}/lab/console:2`)
    await page.waitForSelector('text=has no such image')
    assert.match(await page.innerText('#submit-status'), 'Container image')
    await enter('image', `${registry.host}/lab/console:1`)
    await enter('in', `${server.origin}/remote.txt`)
    await page.check('.datasets input')
    await page.waitForSelector('.resolved :text("from data:images")')
    await hasNoFaults(page)
    const [first, output] = await send()
    assert.equal(output, 'image\nurl\ndata set\ndropped\n')
    const listed = await page.innerText('.remote-inputs')
    assert.match(listed, `${server.origin}/remote.txt`)
    assert.match(listed, 'data:images')

    push('moved tag\n')
    await open(`submit?again=${first}`)
    await page.waitForSelector('.resolved :text("lab/console:1")')
    writeFileSync(join(server.root, 'private.txt'), 'query\n')
    await enter('in', `${server.origin}/private.txt?key=1,name=remote.txt`)
    await page.waitForSelector('.resolved :text("private.txt")')
    const [, again] = await send()
    assert.equal(again, 'image\nquery\ndata set\ndropped\n')
  },
)
