profile: production
strict: true
offline: true
skip_list:
  # Debian 12 has ansible-core 2.14.
  - meta-runtime[unsupported-version]
  # It takes the keys that a play merges with `<<` for its first ones.
  - key-order[play]
