// Files that operating systems, file servers and git leave in any folder. A folder that has only these counts as empty.

const names = new Set([
  ...['.DS_Store', '.localized', '.fseventsd', '.Spotlight-V100', '.TemporaryItems', '.Trashes'],
  ...['Thumbs.db', 'desktop.ini', '$RECYCLE.BIN', 'System Volume Information'],
  ...['lost+found', '.directory', '.snapshot', '.snapshots', '.zfs', '#recycle', '@eaDir'],
  ...['.gitignore', '.gitkeep', '.keep'],
])

/** macOS stores the attributes of a file in `._<name>`, and Linux has a `.Trash-<uid>` for each user. */
export const isClutter = (name: string): boolean => names.has(name) || /^\.(_|Trash-\d+$)/.test(name)
