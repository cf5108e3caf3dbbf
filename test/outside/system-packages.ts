// Installs, upgrades and removes the DEB with dpkg and the RPM with rpm, each on a machine with a
// root file system of its own. systemd-manual.ts repeats this under a real systemd.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { stageProgram } from '../../cli/build/archive.ts'
import { missingTools, writePackages } from '../../cli/build/packages.ts'
import { runTool } from '../../cli/build/run-tool.ts'
import { overflowPaths } from '../../node/overflow/settings.ts'
import { bootMachine } from '../campus/machine.ts'
import { root as checkout } from '../docs/pages.ts'
import { openStar, requireNamespaces } from '../e2e/namespaces.ts'
import { assert, suite } from '../harness.ts'
import { preparePackageHost } from '../manual/packages.ts'

const t = suite('RPM and DEB')
const formats = ['deb', 'rpm'] as const
const managers = {
  deb: { install: 'dpkg -i', verify: 'dpkg --verify', remove: 'dpkg --purge' },
  // The RPM database of a Debian system is empty.
  rpm: { install: 'rpm -U --nodeps --oldpackage', verify: 'rpm -V --nodeps', remove: 'rpm -e' },
}
let program: string
/** The directories of two releases, which differ in one module. */
let mounts: { '/admin/1': string; '/admin/2': string }
let first: Record<(typeof formats)[number], string>

t.before(async (ctx) => {
  if (missingTools(formats).length > 0) ctx.skip('needs dpkg-deb and rpmbuild')
  mounts = { '/admin/1': ctx.tmp(), '/admin/2': ctx.tmp() }
  program = await stageProgram(checkout, ctx.tmp())
  const options = { formats, isCompressed: false }
  writeFileSync(join(program, 'lib/only-RELEASE1.js'), '')
  first = writePackages(program, { ...options, directory: mounts['/admin/1'] })
  renameSync(join(program, 'lib/only-RELEASE1.js'), join(program, 'lib/only-RELEASE2.js'))
  writePackages(program, { ...options, directory: mounts['/admin/2'], release: 2 })
})

t('SHA256SUMS covers both packages', () => {
  assert.equal(
    runTool('sha256sum', ['--check', 'SHA256SUMS'], mounts['/admin/1']),
    `${basename(first.deb)}: OK\n${basename(first.rpm)}: OK\n`,
  )
})

t('the RPM requires only what RHEL 8 has, and provides only itself', (ctx) => {
  const query = (format: string): string[] =>
    runTool('rpm', ['--dbpath', ctx.tmp(), '-qp', '--qf', format, first.rpm]).trim().split(' ')
  assert.match(query('[%{PROVIDENAME} ]').join(' '), /^gridnode gridnode\([\w-]+\)$/)
  assert.equal(query('%{FILEDIGESTALGO} %{PAYLOADDIGESTALGO}'), ['8', '8'])
  const required = query('[%{REQUIRENAME} ]')
  assert.equal(
    required.filter((name) => name.startsWith('rpmlib')),
    ['CompressedFileNames', 'FileDigests', 'PayloadFilesHavePrefix'].map((one) => `rpmlib(${one})`),
  )
  assert.ok(required.includes('libatomic.so.1()(64bit)'))
  assert.match(runTool('dpkg-deb', ['--field', first.deb, 'Depends']), 'libatomic1')
  // An update of Node or LevelDB must not need newer libraries than the package declares.
  const platform = `linux-${process.arch}`
  const binaries = `.bin/node classic-level/prebuilds/${platform}/*.node ../lib/addon-*`
  for (const library of ['GLIBC', 'GLIBCXX']) {
    const script = `objdump -p ${binaries} | grep -o '${library}_[0-9.]*' | sort -V | tail -n 1`
    const newest = runTool('sh', ['-c', script], join(program, 'node_modules')).trim()
    assert.match(required.join(' '), `(${newest})`)
  }
})

for (const format of formats) {
  t(`${format}: a site survives upgrade, removal and reinstallation`, async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
    requireNamespaces(ctx)
    const machine = await bootMachine(ctx, {
      hostname: 'head',
      accounts: [{ name: 'ada', uid: 2_001, home: '/home/ada' }],
      network: openStar(ctx, ['head']).within('head'),
      mounts,
    })
    const [root, ada] = [machine.account('root'), machine.account('ada')]
    await preparePackageHost(root, [])
    const manager = managers[format]
    const install = async (release: number): Promise<string> => {
      const output = await root.run(`${manager.install} /admin/${release}/*.${format} 2>&1`)
      // rpm exits with 0 after most failures of a scriptlet.
      assert.notMatch(output, /warning(?!: downgrading)|error|failed/)
      return output
    }
    const state = async (): Promise<string> =>
      (await root.attempt('systemctl is-active gridnode')).out
    const modules = (): Promise<string> => root.run('cd /opt/gridnode/lib && echo only-*')

    await install(1)
    assert.equal(await state(), 'inactive\n')
    assert.equal(
      await root.run("stat -c '%U %a' /srv/gridnode ~gridnode /etc/gridnode"),
      'gridnode 700\ngridnode 700\nroot 755\n',
    )
    // Packaging must not strip the binary.
    const node = 'node_modules/.runtime/bin/node'
    runTool('cmp', [join(program, node), root.path(`/opt/gridnode/${node}`)])
    assert.match(await ada.run('zcat /usr/share/man/man1/gridnode-submit.1.gz'), /^\.TH/)
    assert.match(await ada.run(`fish -c 'complete -C "gridnode subm"'`), /^submit/)
    await ada.run('. /usr/share/bash-completion/completions/gridnode && complete -p gridnode')
    const zsh = format === 'deb' ? '$^fpath' : '/usr/share/zsh/site-functions'
    assert.match(await ada.run(`zsh -c 'cat ${zsh}/_gridnode(N)'`), /^#compdef gridnode/)

    await root.run('usermod -aG gridnode ada')
    const init = 'gridnode init --found physics --scheduler none --set api.socket_mode=0660'
    const start = 'systemctl enable --now gridnode'
    assert.match(await root.run(`cd / && sudo -u gridnode ${init} b.example`), start)
    await root.run(start)
    assert.match(await ada.run('env -i /usr/bin/gridnode version'), 'b.example')
    const job = (await ada.run('gridnode submit --quiet --hold -- true')).trim()

    const pid = root.read('/run/gridnode.pid')
    await install(2)
    assert.ok(root.read('/run/gridnode.pid') !== pid, 'the upgrade restarts the daemon')
    assert.match(await ada.run(`gridnode status ${job}`), /held/)
    assert.equal(await modules(), 'only-RELEASE1.js only-RELEASE2.js\n')

    assert.ok(root.exists('/opt/gridnode/node/overflow/setup/hook.c'))
    assert.equal((await root.attempt('ls /opt/gridnode/lib/recorder-*')).code, 0)
    root.write(overflowPaths.settings, JSON.stringify({ launcher: '/opt/gridnode/cli/gridnode' }))
    const refused = await root.attempt(`${manager.remove} gridnode`)
    assert.match(refused.err, "run 'gridnode overflow remove' first")
    assert.equal([refused.code, await state()], [1, 'active\n'])
    await root.run(`rm ${overflowPaths.settings}`)

    await root.run('gridnode stop')
    assert.match((await ada.attempt('gridnode sites')).err, /systemctl\sstart\sgridnode/)
    const checksums = 'find /srv/gridnode /etc/gridnode -type f -exec sha256sum {} + | sort'
    root.write('/etc/gridnode/gridnode.d/local.toml', '')
    const before = await root.run(checksums)
    assert.match(before, 'keys/network.key')
    await install(1)
    assert.equal(await state(), 'inactive\n')
    assert.equal(await root.run(`${manager.verify} gridnode`), '')
    assert.match(await root.run(`${manager.remove} gridnode 2>&1`), 'keys and ledgers remain')
    assert.equal(await root.run("find /opt /usr/bin /etc/systemd -name 'gridnode*' || true"), '')
    assert.equal(await root.run(checksums), before)

    // An installation from the archive, with an edited unit and a file that is not the program's.
    const unit = readFileSync(join(program, 'docs/deploy/systemd/gridnode.service'), 'utf8')
    root.write('/opt/gridnode/docs/deploy/systemd/gridnode.service', unit)
    root.write('/etc/systemd/system/gridnode.service', `${unit}# edited\n`)
    for (const path of ['cli/gridnode', 'cli/stale', 'site/key'])
      root.write(`/opt/gridnode/${path}`, '')
    if (format === 'deb') {
      // dpkg notices the truncation only after the first script has run.
      const { err } = await root.attempt('head -c 2M /admin/2/*.deb >cut.deb && dpkg -i cut.deb')
      assert.match(err, /moved the previous installation[^]*error processing archive/)
      assert.equal(await root.run('ls /opt/*/cli/stale'), '/opt/gridnode/cli/stale\n')
    }
    assert.match(await install(2), 'gridnode.service overrides the packaged unit')
    assert.equal(
      await root.run('ls /opt/*/cli/stale /opt/*/site/key'),
      '/opt/gridnode.archive/cli/stale\n/opt/gridnode/site/key\n',
    )
    await root.run('systemctl start gridnode')
    assert.match(await ada.run(`gridnode status ${job}`), /held/)

    await ada.run(`${init} own.example`)
    assert.ok(ada.exists('.gridnode/gridnode.toml'), 'a user can still create a personal site')
    await root.run(`${manager.remove} gridnode`)
    assert.equal(await state(), 'inactive\n')
  })
}
