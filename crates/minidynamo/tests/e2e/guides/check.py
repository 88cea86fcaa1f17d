"""Types the recipes of guides, and checks the data that they leave."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from analysis import duckdb_report, postgres_follower
from cases import main
from migrations import backfill_and_rename, masked_copy, new_key_schema
from tenants import one_tenant

if __name__ == "__main__":
    main([backfill_and_rename, new_key_schema, masked_copy, duckdb_report, postgres_follower, one_tenant])
