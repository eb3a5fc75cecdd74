version: v2
modules:
  - path: api/proto
    lint:
      use:
        - STANDARD
        - COMMENTS
      except:
        # Each enum is nested in a message of its own, so values need no prefix to stay apart, and JSON shows `DELIVERED`.
        - ENUM_VALUE_PREFIX
      ignore_only:
        # Words that people write in destination files and query strings are spelled there as in those: `jitter: full`.
        ENUM_VALUE_UPPER_SNAKE_CASE:
          - api/proto/sealane/v1/words.proto
        # The log carries the numbers that package policy gives its values, where zero is the default.
        ENUM_ZERO_VALUE_SUFFIX:
          - api/proto/sealane/log/v1/policy.proto
  # Copies, see api/third_party/README.md.
  - path: api/third_party
    lint:
      ignore:
        - api/third_party
    breaking:
      ignore:
        - api/third_party
breaking:
  use:
    - FILE
    # In the log a field may be retired, if its number and name are reserved: nothing outside reads it.
    - FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED
    - FIELD_NO_DELETE_UNLESS_NAME_RESERVED
    # A message of the log may move to another file.
    - PACKAGE_MESSAGE_NO_DELETE
  except:
    # Releases up to 0.9 mark no call. The mark changes nothing on the wire, and internal/contract/idempotent has a test that pins it.
    - RPC_SAME_IDEMPOTENCY_LEVEL
  ignore_only:
    # Only Sealane imports this code.
    FILE_SAME_GO_PACKAGE:
      - api/proto/sealane/log
      - api/proto/sealane/peer
    FIELD_NO_DELETE:
      - api/proto/sealane/log
    MESSAGE_NO_DELETE:
      - api/proto/sealane/log
