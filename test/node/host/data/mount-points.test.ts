// Tests the modes of the directories that a host adds to the tree of a task.

import { withReadableRoots } from '../../../../node/host/data/mount-points.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("the mount points of a task's roots")

t("the account's group can read a root and its parents, unless their modes were sent", () => {
  const sent = { path: '.gridnode-roots/home/ada', mode: 0o700 }
  const manifest = { files: [], directories: ['.gridnode-roots/home/ada/.ssh'] }
  const others = { hidden: [], layers: [], in_place: [], links: [] }
  const roots = { ...others, home: '/home/ada', directories: ['/home/ada'] }
  const { directoryModes } = withReadableRoots(
    { ...manifest, directoryModes: [sent] },
    { seen_at: '/home/ada/work', roots },
  )
  const added = ['', '/home', '/home/ada/work'].map((path) => `.gridnode-roots${path}`)
  assert.equal(directoryModes, [...added.map((path) => ({ path, mode: 0o750 })), sent])
})
