// Runs tasks of the embedded executor in a BusyBox image, with bubblewrap and with Apptainer.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { accountFiles } from '../../../node/host/environment/account-files.ts'
import type { Submission } from '../../../node/scheduler/driver.ts'
import { EmbeddedDriver } from '../../../node/scheduler/embedded/driver.ts'
import { checkImage, imageEntry } from '../../../node/scheduler/processes/image-command.ts'
import { changeRootArguments } from '../../../node/scheduler/processes/image-entry.ts'
import { checkReadOnly } from '../../../node/scheduler/processes/sandbox.ts'
import { assert, suite, type Context } from '../../harness.ts'
import {
  busyboxImage,
  checkImageTask,
  nobody,
  submitScript,
  usesProgram,
} from '../../suites/image.ts'

const t = suite('container images in the embedded executor')
const isRoot = process.getuid?.() === 0

async function openDriver(ctx: Context, { isSandboxed = true } = {}): Promise<EmbeddedDriver> {
  const stateDirectory = join(ctx.tmp(), 'state')
  const driver = new EmbeddedDriver({
    stateDirectory,
    cores: 4,
    memoryBytes: 2 ** 30,
    walltimeSecondsMax: 86_400,
    speedPermille: 1_000,
    graceSeconds: 300,
    ...(isSandboxed && {
      sandbox: {
        kind: 'bubblewrap',
        hide: [stateDirectory],
        show: [],
        network: true,
        outbound: true,
      },
    }),
  })
  await driver.start()
  ctx.after(() => driver.stop())
  return driver
}

t('the sandbox shows linked inputs read-only', async (ctx) => {
  const script = 'cat input; (: >>input) 2>/dev/null || echo protected'
  const driver = await openDriver(ctx)
  for (const more of [{}, { seenAt: '/home/ada' }, ...(isRoot ? [{ account: nobody }] : [])]) {
    const task = await submitScript(ctx, driver, script, more)
    await task.ended()
    assert.equal(task.output(), 'data\nprotected\n')
  }
  const readOnly = [dirname(driver.config.stateDirectory)]
  assert.match(checkReadOnly(driver.config.sandbox!, readOnly)!, 'contains files of the daemon')
})

t('a task runs in its image inside the sandbox, and leaves the image unchanged', async (ctx) => {
  const image = busyboxImage(ctx, 'bubblewrap')
  await checkImageTask(ctx, await openDriver(ctx), { image })
  assert.equal(readdirSync(image.root), ['bin', 'opt'])
})

t('[ISOLATE-2] a guest in an image has a network of its own', async (ctx) => {
  const more = { image: busyboxImage(ctx, 'bubblewrap'), guest: true, mayConnect: true } as const
  const driver = await openDriver(ctx)
  if (!isRoot && !driver.isolation?.connected) ctx.skip('needs slirp4netns and /dev/net/tun')
  const script = 'grep -o "[a-z0-9]*:" /proc/net/dev; grep -c "^127.*$(uname -n)" /etc/hosts'
  const task = await submitScript(ctx, driver, script, more)
  await task.ended()
  assert.equal(task.output(), 'lo:\ntap0:\n1\n')
})

t('a task runs in its image under a job account and at the submission path', async (ctx) => {
  const more = { image: busyboxImage(ctx, 'bubblewrap'), seenAt: '/opt/ada/run 1' }
  await checkImageTask(ctx, await openDriver(ctx), { ...more, ...(isRoot && { account: nobody }) })
})

t('a task runs in its image with bubblewrap and no sandbox', async (ctx) => {
  const driver = await openDriver(ctx, { isSandboxed: false })
  await checkImageTask(ctx, driver, { image: busyboxImage(ctx, 'bubblewrap') })
})

t('a task runs in its image with Apptainer', async (ctx) => {
  usesProgram(ctx, 'apptainer')
  const driver = await openDriver(ctx, { isSandboxed: false })
  await checkImageTask(ctx, driver, { image: busyboxImage(ctx, 'apptainer'), seenAt: '/home/ada' })
})

t(
  "a SIF image sets its environment variables, and the job's variables override them",
  async (ctx) => {
    const exec = '#!/bin/sh\nexport SIF=set BOTH=sif PATH=/opt/tools:$PATH\nexec "$@"\n'
    const image = busyboxImage(ctx, 'bubblewrap', { '.singularity.d/actions/exec': exec })
    const more = { image: { ...image, environment: {} }, environment: { BOTH: 'job' } }
    const task = await submitScript(ctx, await openDriver(ctx), 'greet; echo $SIF $BOTH', more)
    await task.ended()
    assert.equal(task.output(), 'hello\nset job\n')
  },
)

t(
  'symbolic links in an image expose no outside files, and the task has no Linux capabilities',
  async (ctx) => {
    const [image, outside] = [busyboxImage(ctx, 'bubblewrap'), ctx.tmp()]
    writeFileSync(join(outside, 'secret'), '')
    mkdirSync(join(image.root, 'etc'))
    for (const path of ['gridnode', 'tmp', 'etc/hosts', 'outside']) {
      symlinkSync(outside, join(image.root, path))
    }
    const script =
      'cat input; ls /outside/ 2>/dev/null; awk "/^Cap(Eff|Prm)/ { print \\$2 + 0 }" /proc/$$/status'
    const task = await submitScript(ctx, await openDriver(ctx), script, { image })
    await task.ended()
    assert.equal([task.output(), readdirSync(outside)], ['data\n0\n0\n', ['secret']])
  },
)

t('[ROOT-3] a task in an image sees its roots, and the files that they cover', async (ctx) => {
  usesProgram(ctx, 'apptainer')
  const roots = ['/opt', '/new/run 1'].map((path) => ({
    kind: 'task' as const,
    source: '.gridnode/tmp',
    path,
  }))
  const script = 'echo written >/opt/file; cat /new/*/file; /.gridnode/image/opt/tools/greet'
  for (const [runtime, isSandboxed] of [
    ['bubblewrap', true],
    ['bubblewrap', false],
    ['apptainer', false],
  ] as const) {
    const more = { image: busyboxImage(ctx, runtime), roots, seenAt: '/gridnode/task' }
    const task = await submitScript(ctx, await openDriver(ctx, { isSandboxed }), script, more)
    await task.ended()
    assert.equal(task.output(), 'written\nhello\n')
  }
})

t('[ROOT-3] an input is not mounted through a link in a root of an image', (ctx) => {
  const directory = ctx.tmp()
  mkdirSync(join(directory, 'work'))
  symlinkSync(ctx.tmp(), join(directory, 'work/jobs'))
  const error = checkImage({
    tag: 'feedfacefeedface',
    jobName: 'link',
    tasks: [{ taskIndex: 0, directory }],
    command: ['true'],
    environment: {},
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 1 },
    image: busyboxImage(ctx, 'bubblewrap'),
    roots: [{ kind: 'task', source: 'work', path: '/step' }],
    readOnly: ['/step/jobs/data'],
  })
  assert.match(error!, 'is a symbolic link')
})

t('[IMAGE-3] an account that is not in /etc/passwd has its name in an image', async (ctx) => {
  const ids = isRoot
    ? { uid: 54_321, gid: 54_321 }
    : { uid: process.getuid!(), gid: process.getgid!() }
  const account = { ...nobody, ...ids, groups: [ids.gid], name: 'from-ldap' }
  const driver = await openDriver(ctx)
  const submit = driver.submit.bind(driver)
  driver.submit = (submission, ...rest) => {
    for (const [name, text] of accountFiles(account)) {
      writeFileSync(join(submission.tasks[0]!.directory, '.gridnode', name), text)
    }
    return submit(submission, ...rest)
  }
  const more = { image: busyboxImage(ctx, 'bubblewrap'), ...(isRoot && { account }) }
  const task = await submitScript(ctx, driver, 'id -gn >/dev/null && id -un', more)
  await task.ended()
  assert.equal(task.output(), 'from-ldap\n')
})

t('the Python fallback for an old unshare changes the root directory to the image', (ctx) => {
  const { root } = busyboxImage(ctx, 'bubblewrap')
  const [program, ...args] = changeRootArguments.at(-1)!
  const command = ['/bin/sh', '-c', 'pwd; ls /; id -u']
  const { stdout, stderr } = spawnSync(program!, [...args, root, '/opt', ...command])
  assert.equal(
    String(stdout),
    `/opt\nbin\nopt\n${isRoot ? nobody.uid : process.getuid!()}\n`,
    String(stderr),
  )
})

t(
  'a job with an image is rejected if it needs GPUs without Apptainer, or several nodes per task',
  (ctx) => {
    const image = busyboxImage(ctx, 'apptainer')
    const resources = { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 1, gpusPerTask: 1 }
    const submission: Submission = {
      tag: 'feedfacefeedface',
      jobName: 'gpu',
      tasks: [{ taskIndex: 0, directory: ctx.tmp() }],
      command: ['true'],
      environment: {},
      resources,
      image,
    }
    assert.equal(checkImage(submission), undefined)
    assert.match(imageEntry(submission, {}).prefix.join(' '), /\/dev\/kfd.*--rocm.*--nv/)
    assert.match(checkImage({ ...submission, image: { ...image, runtime: 'bubblewrap' } })!, 'GPU')
    const chunks = [{ nodes: 2, coresPerNode: 1, memoryBytesPerNode: 0, gpusPerNode: 0 }]
    assert.match(
      checkImage({ ...submission, resources: { ...resources, chunks } })!,
      'several nodes',
    )
  },
)
