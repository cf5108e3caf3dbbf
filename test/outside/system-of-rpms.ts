// Publishes the system of a node whose packages rpm has installed [SYSTEM-9].

import { execFileSync, spawnSync } from 'node:child_process'
import { assert, suite } from '../harness.ts'
import { namesOf, openNode, writeFiles, type Files } from '../node/host/system/node-rig.ts'

const t = suite('the system layer with RPM')

t("[SYSTEM-9] only unmodified files of the distribution's packages are sent", async (ctx) => {
  if (spawnSync('rpmbuild', ['--version']).status !== 0) ctx.skip('needs rpmbuild')
  const node = openNode(ctx, { noExport: [], licensed: [], licensedPaths: [] })
  const install = (name: string, header: string, files: Files): void => {
    const top = ctx.tmp()
    const paths = Object.keys(files).map((path) => `"/${path}"`)
    const spec = `Name: ${name}\nVersion: 1\nRelease: 1\nSummary: x\nLicense: x\nBuildArch: noarch
AutoReqProv: no\n${header}\n%description\n%install\ncp -a ${top}/tree/. %{buildroot}
%files\n${paths.join('\n')}\n`
    writeFiles(top, { spec, 'tree/usr/empty': '' }, 'rm tree/usr/empty')
    writeFiles(`${top}/tree`, files)
    const script = `rpmbuild -bb -D '_topdir ${top}' -D '__os_install_post %{nil}' spec
      rpm --dbpath ${node.root}/var/lib/rpm -i --justdb --nodeps RPMS/noarch/*.rpm
      cp -a tree/. ${node.root}`
    execFileSync('sh', ['-ec', script], { cwd: top, stdio: 'pipe' })
  }
  install('bash', 'Vendor: Rocky', { 'usr/bin/bash': 'a', 'usr/bin/sh': 'b', 'etc/bashrc': 'c' })
  install('old', 'Vendor: Rocky\n%define _binary_filedigest_algorithm 1', {
    'usr/lib64/a b': 'SENT-old',
  })
  install('gpfs.base', 'Vendor: IBM Corp.', { 'usr/lpp/mmfs/bin/mmlsquota': 'SENT-gpfs' })
  install('own', '', { 'usr/bin/own': 'SENT-own' })
  writeFiles(node.root, { 'etc/bashrc': 'SENT-edit', 'usr/local/sbin/power': 'SENT-script' })
  const layer = await node.publish()
  assert.equal(layer.text.match(/SENT-\w+/g), ['SENT-old'])
  assert.equal(namesOf(layer.unchosen), [
    'foreign gpfs.base',
    'foreign own',
    'modified /etc/bashrc',
    'unpackaged /usr/local/sbin/power',
  ])
  const { text } = await node.publish('IBM Corp.')
  assert.equal(text.match(/SENT-\w+/g)!.toSorted(), ['SENT-gpfs', 'SENT-old'])
})
